#!/usr/bin/env bash
# Runs a long and silent command, and says twice a minute that it is still at work:
#   heartbeat.sh WHAT COMMAND...
what=$1
shift
# read ends with 1 when this script has exited, and with more than 128 after its timeout.
exec 3> >(while read -r -t 30 || [ $? -gt 128 ]; do echo "still $what, for $SECONDS s" >&2; done)
"$@" 3>&-
