#!/bin/sh
# Cilium compiles its programs at each start, which takes minutes when all agents share two cores.
# This keeps the results until the host reboots. They hold the node's addresses, so hosts cannot share them.
set -eu
case " $* " in *" -g "*" -o - ") ;; *) exec clang-19 "$@" ;; esac
source=$(clang-19 -E -P "$@")
object=/run/cilium/lab-$(printf %s "$source" | sha256sum | cut -c 1-32).o
if [ ! -e "$object" ]; then
	clang-19 "$@" >"$object.$$"
	mv "$object.$$" "$object"
fi
cat "$object"
