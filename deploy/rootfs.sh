#!/bin/sh
# Creates the directories of the container image: deploy/rootfs.sh ROOT
# Every user may write to them, because many platforms run a container with a user id of their own choice.
# They are made by a script, since git does not record the modes of directories.
set -eu
install -d "$1"
cd "$1"
install -d -m 755 home var var/cache var/lib
install -d -m 1777 tmp home/lockstep var/cache/lockstep var/lib/lockstep
