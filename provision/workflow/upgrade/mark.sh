# shellcheck shell=sh
# Creates the marker file of an upgrade in progress.
# shellcheck disable=SC2174 # only the last directory needs the mode

mkdir -p -m 0700 -- "$(dirname __UPGRADE_MARKER_FILE__)"
: > __UPGRADE_MARKER_FILE__
sync -d -- __UPGRADE_MARKER_FILE__ "$(dirname __UPGRADE_MARKER_FILE__)"
