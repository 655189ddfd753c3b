"""Parts of connections_differential_test.py: what its connections send (draw.py), how both servers
receive it (talk.py), how replies and messages are compared (compare.py), and the known differences
(known.py)."""
