#!/bin/sh
# embed.sh FILE...: prints a C source with these files, as the table of files.h.
set -eu

echo '#include "server/web/files.h"'
number=0
for file; do
    number=$((number + 1))
    bytes=$(od -A n -v -t u1 "$file")
    echo "static const unsigned char file${number}[] = {"
    echo "$bytes" | sed 's/ *\([0-9][0-9]*\)/\1,/g'
    echo '0};'
done
echo 'const struct web_file web_files[] = {'
number=0
for file; do
    number=$((number + 1))
    echo "{\"${file##*/}\", file$number, sizeof(file$number) - 1},"
done
echo '{0}};'
