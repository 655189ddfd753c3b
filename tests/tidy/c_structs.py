"""The structs of C sources, and the assignments to their fields.

Structs have no typedefs here, so the type of an expression such as `a->b[i].c` follows from
declarations that begin with `struct`. Macros are not expanded, and writes through the address of a
field (`memset(&a->b, ...)`) are not seen.
"""

import re
from collections import namedtuple

from c_source import ATTRIBUTE, is_function_head

# `levels` has one letter for each subscript that the type allows: a for an array, p for a pointer.
Type = namedtuple("Type", "struct levels")
Struct = namedtuple("Struct", "name path line fields field_count")  # fields: name -> Type
# `holder` is the outermost struct that embeds the written struct, or that struct itself.
Write = namedtuple("Write", "line struct field holder")

DEFINITION = re.compile(r"\b(?:struct|union)\s+(\w+)\s*\{")
DECLARATION = re.compile(
    r"\b(?:struct|union)\s+(\w+)\b((?:\s|\*|\bconst\b|\brestrict\b)*)(\w+)\s*(\[)?")
FURTHER_NAME = re.compile(r"\s*(\**)\s*(\w+)\s*(\[)?")
ASSIGNMENT = re.compile(r"(?:<<|>>|[-+*/%&|^])=|(?<![=!<>])=(?!=)|\+\+|--")
CHAIN = re.compile(r"\w+(?:(?:->|\.)\w+|\[[^][]*\])+")
STEP = re.compile(r"\s*(?:(->|\.)\s*(\w+)|[(\[])")
CAST = re.compile(r"\(\s*(?:const\s+)?struct\s+(\w+)\s*(\*+)\s*\)")
CONTAINER = re.compile(r",\s*struct\s+(\w+)\s*,")
BRACKET = re.compile(r"[][(){}]")


def closing(code, opened):
    """The position of the bracket that closes the one at `opened`."""
    depth = 0
    for match in BRACKET.finditer(code, opened):
        depth += 1 if match.group(0) in "([{" else -1
        if depth == 0:
            return match.start()
    return len(code)


def opening(code, closed):
    depth = 0
    for at in range(closed, -1, -1):
        depth += (code[at] in ")]") - (code[at] in "([")
        if depth == 0:
            return at
    return 0


def split_outside_brackets(code, separator):
    parts, start, depth = [], 0, 0
    for match in re.finditer(r"[][(){}" + separator + "]", code):
        char = match.group(0)
        depth += (char in "([{") - (char in ")]}")
        if char == separator and depth == 0:
            parts.append(code[start:match.start()])
            start = match.end()
    return parts + [code[start:]]


def type_of(struct, stars, bracket):
    return Type(struct, ("a" if bracket else "") + "p" * stars.count("*"))


# --- Definitions ----------------------------------------------------------------------------------

def structs_of(path, source):
    found = []
    for match in DEFINITION.finditer(source.plain):
        body = source.plain[match.end():closing(source.plain, match.end() - 1)]
        found += read_struct(match.group(1), path, source.line_at(match.start()), body)
    return found


def read_struct(name, path, line, body):
    """The struct, and then the structs without a tag inside it, whose fields count for it too."""
    fields, count, inner = {}, 0, []
    for member in split_outside_brackets(ATTRIBUTE.sub("", body), ";")[:-1]:
        if re.match(r"\s*(struct|union)\s*\{", member):
            tag = f"{name}.{count}"
            nested = read_struct(tag, path, line, member[member.find("{") + 1:member.rfind("}")])
            names = member[member.rfind("}") + 1:]
            fields.update(names_in(f"struct _ {names}", tag) if names.strip() else nested[0].fields)
            count += nested[0].field_count
            inner += nested
        else:
            fields.update(names_in(member))
            count += len(split_outside_brackets(member, ","))
    return [Struct(name, path, line, fields, count)] + inner


def names_in(declaration, struct=None):
    """name -> Type of one declaration, if it declares structs or pointers to them."""
    first, *others = split_outside_brackets(declaration, ",")
    match = DECLARATION.search(first.split("=")[0].split("(")[0])
    if not match:
        return {}
    struct = struct or match.group(1)
    names = {match.group(3): type_of(struct, match.group(2), match.group(4))}
    for other in filter(None, map(FURTHER_NAME.match, others)):
        names[other.group(2)] = type_of(struct, other.group(1), other.group(3))
    return names


def results_of(source):
    """name -> Type of the functions that return a struct or a pointer to one."""
    found = {}
    for _, outer, _ in source.top():
        if "(" in outer:
            found.update(names_in(ATTRIBUTE.sub("", outer).split("(")[0]))
    return found


# --- Writes ---------------------------------------------------------------------------------------

class Resolver:
    """Finds the writes of one file. `structs` and `results` map the names that the file sees."""

    def __init__(self, source, structs, results):
        self.source = source
        self.structs = structs
        self.results = results
        self.variables = []  # (position, name, Type) in the current function

    def writes(self):
        """Assignments to fields, except to those of a struct that is a local variable."""
        found = []
        for start, outer, braced in self.source.top():
            if braced and is_function_head(outer):
                end = braced[-1][0] + len(braced[-1][1])
                found += self.writes_in(start, self.source.plain[start:end])
        return found

    def writes_in(self, start, code):
        self.variables = variables_in(code)
        for match in ASSIGNMENT.finditer(code):
            prefixed = match.group(0) in ("++", "--") and CHAIN.match(code, match.end())
            target = prefixed.group(0) if prefixed else expression_before(code, match.start())
            if "." in target or "->" in target:
                _, written = self.resolve(target, match.start())
                for struct, field in written or []:
                    yield Write(self.source.line_at(start + match.start()), struct, field,
                                written[0][0])

    def resolve(self, expression, at):
        """(Type, [(Struct, field)] that an assignment changes); the list is None for a local."""
        kind, written, position = self.resolve_start(expression, at)
        while kind and (step := STEP.match(expression, position)):
            position = step.end()
            if not step.group(1):
                position = closing(expression, position - 1) + 1
                written = written if kind.levels.startswith("a") else []
                kind = Type(kind.struct, kind.levels[1:])
                continue
            if step.group(1) == "->" and not kind.levels.startswith("a"):
                written = []
            struct = self.structs.get(kind.struct)
            if struct and written is not None:
                written.append((struct, step.group(2)))
            kind = struct and struct.fields.get(step.group(2))
        # After a field that is no struct, an arrow leads to memory of an unknown type.
        return kind, [] if not kind and "->" in expression[position:] else written

    def resolve_start(self, expression, at):
        """Like resolve, for the variable, call or parenthesis at the start; and where it ends."""
        if expression.startswith("("):
            end = closing(expression, 0)
            return self.resolve_parenthesis(expression[1:end].strip(), at), [], end + 1
        name = re.match(r"\w*", expression).group(0)
        if expression.startswith("(", len(name)):
            end = closing(expression, len(name))
            container = name.isupper() and CONTAINER.search(expression, 0, end)
            kind = Type(container.group(1), "p") if container else self.results.get(name)
            return kind, [], end + 1
        known = [kind for start, other, kind in self.variables if other == name and start < at]
        return (known[-1] if known else None), None, len(name)

    def resolve_parenthesis(self, inner, at):
        cast = CAST.match(inner)
        if cast:
            return type_of(cast.group(1), cast.group(2), None)
        kind, _ = self.resolve(inner.lstrip("*"), at)
        return kind and Type(kind.struct, kind.levels[inner.startswith("*"):])


def variables_in(code):
    found, body = [], code.find("{")
    for match in DECLARATION.finditer(code):
        kind = type_of(match.group(1), match.group(2), match.group(4))
        if match.start() < body:  # a parameter that looks like an array is a pointer
            found.append((0, match.group(3), Type(kind.struct, kind.levels.replace("a", "p"))))
        else:
            names = names_in(code[match.start():code.find(";", match.start())])
            found += [(match.start(), name, kind) for name, kind in names.items()]
    return found


def expression_before(code, end):
    """The chain of names, fields, subscripts and calls that ends before this position."""
    while code[end - 1].isspace():
        end -= 1
    at = end
    while True:
        if code[at - 1] in ")]":
            at = opening(code, at - 1)
        elif code[at - 1].isalnum() or code[at - 1] in "_.":
            at -= 1
        elif code[at - 2:at] == "->":
            at -= 2
        else:
            return code[at:end]
