#!/bin/sh
# The two jobs of a pipeline. Run both in the directory of inventory.yaml.
#   pipeline.sh review   on every change: it changes nothing, and writes plan.json
#   pipeline.sh deploy   after a person has approved the review: it runs that plan.json
set -eu

case ${1-} in
review)
	ha-install validate inventory.yaml
	code=0
	ha-install plan --out plan.json inventory.yaml || code=$?
	# 2 means that there are changes, which is no failure.
	[ "$code" = 2 ] || exit "$code"
	;;
deploy)
	ha-install backup create inventory.yaml
	# This exits with 9 if the plan is out of date. Review again then.
	ha-install apply --plan plan.json -o json --report run.html inventory.yaml >events.jsonl
	ha-install status inventory.yaml
	;;
*)
	echo "usage: $0 review|deploy" >&2
	exit 64
	;;
esac
