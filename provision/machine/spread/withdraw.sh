# shellcheck shell=bash
# Stops the server that offer.sh started, and deletes the archives that it kept.
dir=$1 unit=$2 rule=$3
systemctl stop "$unit" 2>/dev/null
rm -rf -- "$dir" "$rule"
