# shellcheck shell=sh
# Fetches the indexes. Without that option, apt succeeds although it reached no repository.

__APT_UNATTENDED__
get -o APT::Update::Error-Mode=any update
