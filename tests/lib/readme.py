"""The examples of README.md and of the guides, so that tests run them as they are printed."""

import glob
import os
import re
from collections import namedtuple

from options import ROOT

GUIDES = "conf/guide"
FENCE = re.compile(r"\s*(```|~~~)")

Block = namedtuple("Block", "line kind text")


def documents():
    """The paths of the documents for users, relative to the top of the project."""
    return ["README.md"] + sorted(glob.glob(f"{GUIDES}/**/*.md", root_dir=ROOT, recursive=True))


def text(path=None):
    """One document, or all of them."""
    if path is None:
        return "\n".join(map(text, documents()))
    with open(os.path.join(ROOT, path), encoding="utf-8") as file:
        return file.read()


def blocks(document):
    """The code blocks of a text. Other forms of code than ```kind are refused."""
    found, is_inside, previous = [], False, ""
    for number, line in enumerate(document.splitlines(), 1):
        if is_inside and line == "```":
            is_inside = False
        elif is_inside:
            found[-1] = found[-1]._replace(text=f"{found[-1].text}{line}\n")
        elif line.startswith("```"):
            found.append(Block(number, line[3:], ""))
            is_inside = True
        else:
            is_indented = line.startswith("    ") and not previous
            assert not FENCE.match(line) and not is_indented and "<pre" not in line, \
                f"line {number}: begin an example with ``` in the first column"
        previous = line
    assert not is_inside, f"line {found[-1].line}: the example has no end"
    return found


def commands(block):
    """(command, printed output) for each `$` of a console block."""
    found = re.findall(r"^\$ ((?:.*[\\|]\n)*.*)\n((?:(?!\$ ).*\n)*)", block, re.M)
    assert block.startswith("$ "), f"a console block begins with a command: {block!r}"
    return found


def example(words, **replaced):
    """The one code block, or command of a console block, that contains these words. Each keyword
    is a pair (old, new)."""
    examples = [example for block in blocks(text())
                for example in ([command for command, _ in commands(block.text)]
                                if block.kind == "console" else [block.text])]
    found = [example for example in examples if words in example]
    assert len(found) == 1, f"the documents have {len(found)} examples with {words!r}"
    block = found[0]
    for old, new in replaced.values():
        assert old in block, f"the example with {words!r} does not contain {old!r}"
        block = block.replace(old, str(new))
    return block
