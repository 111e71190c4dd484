#!/bin/sh
# Prints the commit that a page of results names: that of the clone around the working directory.
# The pages themselves do not count as changes.
commit=$(git rev-parse --short=8 HEAD 2>/dev/null) || exec echo unknown
git diff --quiet HEAD -- :/ ':(top,exclude)bench/results' || commit="$commit with uncommitted changes"
echo "$commit"
