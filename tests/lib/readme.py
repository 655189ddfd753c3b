"""The examples of README.md, so that tests run them as they are printed."""

import os
import re

from quoin import ROOT


def text():
    with open(os.path.join(ROOT, "README.md"), encoding="utf-8") as file:
        return file.read()


def example(words, **replaced):
    """The one code block that contains these words. Each keyword is a pair (old, new)."""
    found = [block for block in re.findall(r"^```\w*\n(.*?)^```", text(), re.M | re.S)
             if words in block]
    assert len(found) == 1, f"README.md has {len(found)} examples with {words!r}"
    block = found[0]
    for old, new in replaced.values():
        assert old in block, f"the example with {words!r} does not contain {old!r}"
        block = block.replace(old, str(new))
    return block
