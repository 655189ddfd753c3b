#!/usr/bin/env python3
"""The structure of src/: which folder uses which, cycles of calls, and the owners of structs.

    tests/tidy/structure.py [FOLDER...]

These checks are a part of tidy.py. Run alone, this program prints all findings about the given
folders and their sub-folders, also those that exceptions.txt allows. Calls are read from the object
files in $QUOIN_BUILD (default: build), so run `make` first. A sub-folder counts as a folder.
"""

import functools
import os
import re
import subprocess
import sys
from collections import ChainMap, defaultdict

sys.dont_write_bytecode = True

from c_structs import Resolver, results_of, structs_of  # noqa: E402 (writes no bytecode)
from tree import Tree  # noqa: E402

LAYERS = "src/layers.txt"
CYCLE_FILES_MAX = 4
FOLDER_FILES_MAX = 35
STRUCT_FIELDS_MAX = 40
DATA_FOLDERS = ("base", "codec")
CONFIGURATION = ("config", "config")  # folder and name of the struct with one field per directive


def folder_of(path):
    return os.path.dirname(path).removeprefix("src/")


def some(names, count=6):
    names = sorted(set(names))
    return ", ".join(names[:count]) + (f" and {len(names) - count} more" * (len(names) > count))


# --- Who uses whom --------------------------------------------------------------------------------

def read_layers(tree):
    """folder -> the folders and headers that it may use; and complaints about the file itself."""
    allowed, complaints = {}, []
    for number, line in enumerate(tree.read(LAYERS).splitlines(), 1):
        folder, colon, names = line.split("#")[0].partition(":")
        if not colon:
            continue
        usable = set()
        for name in names.split():
            is_interface = re.fullmatch(rf"{os.path.dirname(folder)}/\w+\.h", name)
            meant = {name} if is_interface else folders_meant_by(name, allowed)
            usable |= meant
            if not meant:
                complaints.append((LAYERS, number, f"{name}: no line above describes it"))
        allowed[folder.strip()] = usable
    return allowed, complaints


def folders_meant_by(name, allowed):
    if name.endswith("/*"):
        return {folder for folder in allowed if f"{folder}/".startswith(name[:-1])}
    folder = name.removeprefix("+")
    if folder not in allowed:
        return set()
    return {folder} | (allowed[folder] if name.startswith("+") else set())


def object_of(tree, path):
    return os.path.join(tree.build, path.removesuffix(".c") + ".o")


@functools.cache
def calls(tree):
    """(source, other source) -> the functions and tables of the second that the first uses."""
    sources = {object_of(tree, path): path for path in tree.c_paths("src/")
               if path.endswith(".c") and os.path.exists(object_of(tree, path))}
    listing = subprocess.run(["nm", "-A", "-g", "-P", *sources], capture_output=True, text=True)
    defined, wanted = {}, []
    for name, symbol, kind in re.findall(r"^(.+\.o): (\S+) (\w)", listing.stdout, re.MULTILINE):
        if kind == "U":
            wanted.append((sources[name], symbol))
        else:
            defined[symbol] = sources[name]
    found = defaultdict(list)
    for path, symbol in wanted:
        if symbol in defined:
            found[path, defined[symbol]].append(symbol)
    return found


@functools.cache
def uses(tree):
    """(path, other folder) -> (line, the headers and symbols of that folder which it uses)."""
    found, (allowed, _) = {}, read_layers(tree)
    for path in tree.c_paths("src/"):
        for line, quoted, included in tree.source(path).includes():
            if quoted and included not in allowed.get(folder_of(path), ()):  # an interface
                found.setdefault((path, os.path.dirname(included)), (line, []))[1].append(
                    os.path.basename(included))
    for (path, callee), symbols in calls(tree).items():
        found.setdefault((path, folder_of(callee)), (1, []))[1].extend(symbols)
    return {(path, folder): use for (path, folder), use in found.items()
            if folder != folder_of(path)}


def sources_are_compiled(tree):
    """Without its object file, the calls of a source would pass unseen."""
    return [(path, 1, "no object file: run make first") for path in tree.c_paths("src/")
            if path.endswith(".c") and not os.path.exists(object_of(tree, path))]


def uses_point_down_only(tree):
    allowed, complaints = read_layers(tree)
    folders = {folder_of(path) for path in tree.c_paths("src/")}
    complaints += [(f"src/{folder}/", 1, f"{LAYERS} has no line for it")
                   for folder in sorted(folders - set(allowed))]
    for (path, other), (line, names) in sorted(uses(tree).items()):
        folder = folder_of(path)
        if folder in allowed and other not in allowed[folder]:
            complaints.append((path, line, f"{other}/ is not for {folder}/: {some(names)}"))
    return complaints


def layers_name_existing_folders(tree):
    folders = {folder_of(path) for path in tree.c_paths("src/")}
    return [(LAYERS, 1, f"{folder}/ has no sources")
            for folder in read_layers(tree)[0] if folder not in folders]


# --- Cycles ---------------------------------------------------------------------------------------

def cycles(edges):
    """The strongly connected components with more than one node, each as a sorted list."""
    successors = defaultdict(set)
    for node, other in edges:
        successors[node].add(other)
    reached = {node: reachable(node, successors) for node in list(successors)}
    components = {tuple(sorted(other for other in others if node in reached.get(other, ())))
                  for node, others in reached.items()}
    return sorted(component for component in components if len(component) > 1)


def reachable(start, successors):
    seen, frontier = set(), {start}
    while frontier:
        frontier = {other for node in frontier for other in successors[node]} - seen
        seen |= frontier
    return seen


def edges_to_cut(component, edges):
    """A small set of edges without which there is no cycle. Edges with many symbols are kept."""
    kept, cut = defaultdict(set), []
    inside = [edge for edge in edges if edge[0] in component and edge[1] in component]
    for node, other in sorted(inside, key=lambda edge: (-len(edges[edge]), edge)):
        if node in reachable(other, kept):
            cut.append((node, other))
        else:
            kept[node].add(other)
    return sorted(cut)


def folders_have_no_cycles(tree):
    edges = [(folder_of(path), other) for path, other in uses(tree)]
    return [(f"src/{component[0]}/", 1, f"cycle of folders: {' '.join(component)}")
            for component in cycles(edges)]


def cycles_of_calls_are_small(tree):
    edges = {(path, other): symbols for (path, other), symbols in calls(tree).items()
             if folder_of(path) == folder_of(other)}
    complaints, name = [], os.path.basename
    for component in cycles(edges):
        if len(component) > CYCLE_FILES_MAX:
            cuts = "".join(f"\n    {name(path)} -> {name(other)}: {some(edges[path, other])}"
                           for path, other in edges_to_cut(component, edges))
            complaints.append((os.path.dirname(component[0]) + "/", 1,
                               f"cycle of {len(component)} files, at most {CYCLE_FILES_MAX}: "
                               f"{' '.join(map(name, component))}; it ends without{cuts}"))
    return complaints


# --- Sizes ----------------------------------------------------------------------------------------

def folders_are_small(tree):
    folders = [os.path.dirname(path) for path in tree.paths if path.startswith("src/")]
    return [(f"{folder}/", 1, f"{folders.count(folder)} files, at most {FOLDER_FILES_MAX}")
            for folder in sorted(set(folders)) if folders.count(folder) > FOLDER_FILES_MAX]


@functools.cache
def structs(tree):
    """path -> name -> Struct"""
    return {path: {struct.name: struct for struct in structs_of(path, tree.source(path))}
            for path in tree.c_paths("src/")}


def structs_are_small(tree):
    return [(path, struct.line,
             f"{name} has {struct.field_count} fields, at most {STRUCT_FIELDS_MAX}")
            for path, defined in structs(tree).items() for name, struct in defined.items()
            if struct.field_count > STRUCT_FIELDS_MAX and "." not in name
            and (folder_of(path), name) != CONFIGURATION]


# --- Owners of structs ----------------------------------------------------------------------------

def writes(tree):
    """path -> the assignments to fields in this file."""
    paths = tree.c_paths("src/")
    results = {path: results_of(tree.source(path)) for path in paths}
    headers = [path for path in paths if path.endswith(".h")]
    public_structs = dict(item for path in headers for item in structs(tree)[path].items())
    public_results = dict(item for path in headers for item in results[path].items())
    found = {}
    for path in paths:
        # Two folders may use the same name, so the file and its own includes come first.
        near = [path] + [f"src/{name}" for _, _, name in tree.source(path).includes()]
        seen = ChainMap(*[structs(tree).get(other, {}) for other in near], public_structs)
        found[path] = Resolver(tree.source(path), seen,
                               ChainMap(results[path], public_results)).writes()
    return found


@functools.cache
def is_plain_data(tree, path, name, line):
    """Plain data has no state that its folder must keep consistent, so every folder may write it:
    * the containers and formats of DATA_FOLDERS, whose fields are their interface;
    * a value: its header passes or returns it as a copy;
    * a message, argument or result whose comment says "Plain data" and names who fills it in.
    """
    source, name = tree.source(path), name.split(".")[0]
    is_value = re.search(rf"\bstruct {name}\s+\w+\s*\(|[(,]\s*struct {name}\s+\w+\s*[,)]",
                         source.plain)
    above = "\n".join(source.text.split("\n")[:line - 1])
    comment = above.rpartition("/*")[2] if above.endswith("*/") else ""
    return folder_of(path) in DATA_FOLDERS or is_value or "Plain data" in comment


def structs_are_written_by_their_folder(tree):
    """Besides plain data, a folder may fill in arguments: any field of a local variable, and in a
    struct that its own struct embeds, the fields that the defining folder never writes."""
    found = [(path, write) for path, some_writes in writes(tree).items() for write in some_writes]
    kept = {(write.struct.path, write.struct.name, write.field) for path, write in found
            if folder_of(write.struct.path) == folder_of(path)}
    foreign = defaultdict(list)
    for path, write in found:
        struct, folder = write.struct, folder_of(path)
        is_argument = (folder_of(write.holder.path) == folder
                       and (struct.path, struct.name, write.field) not in kept)
        if not (folder_of(struct.path) == folder or is_argument
                or is_plain_data(tree, struct.path, struct.name, struct.line)):
            foreign[path, struct.name, folder_of(struct.path)].append(write)
    return [(path, here[0].line,
             f"{name} is a struct of {owner}/; written here: {some(write.field for write in here)}")
            for (path, name, owner), here in foreign.items()]


STRUCTURE_CHECKS = [
    sources_are_compiled,
    uses_point_down_only,
    layers_name_existing_folders,
    folders_have_no_cycles,
    cycles_of_calls_are_small,
    folders_are_small,
    structs_are_small,
    structs_are_written_by_their_folder,
]


def concerns(folder, path, text):
    """Whether the complaint is about a file of this folder, or about one of its structs."""
    pattern = rf"(struct of|folders:.*) {re.escape(folder)}\b"
    return path.startswith(f"src/{folder}/") or path == LAYERS or re.search(pattern, text)


def main():
    tree = Tree.of_checkout()
    folders = [name.removeprefix("src/").rstrip("/") for name in sys.argv[1:]]
    count = 0
    for check in STRUCTURE_CHECKS:
        found = [f"{path}:{line}: {text}" for path, line, text in check(tree)
                 if not folders or any(concerns(folder, path, text) for folder in folders)]
        if found:
            print(f"== {check.__name__}", *found, sep="\n")
        count += len(found)
    print(f"{count} findings")
    return 1 if count else 0


if __name__ == "__main__":
    sys.exit(main())
