"""Parts of features_meet_test.py.

    tables.py     the commands and directives of the server, and those that are left out
    settings.py   draws a configuration, and values for CONFIG SET
    values.py     draws one argument, by its name or type
    draw.py       draws a request from the argument tree of its command
    lua.py        draws scripts and function libraries
    wire.py       a connection that checks the number and the form of its replies
    sessions.py   clients that send anything
    audit.py      clients that know which replies are possible
    stage.py      the servers, their faults, and the checks at the end
    reach.py      finds the commands for which no valid arguments are drawn
    rounds.py     runs all of these for one seed
"""
