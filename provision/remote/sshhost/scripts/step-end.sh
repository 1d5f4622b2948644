# shellcheck shell=sh
# Run by systemd when the step's main process has ended, however it did: keeps the result.
dir=${0%/*}
echo "$SERVICE_RESULT ${EXIT_CODE:--} ${EXIT_STATUS:--} $(date +%s)" >"$dir/result.part" &&
	sync -d "$dir/output" "$dir/result.part" && mv -f "$dir/result.part" "$dir/result" && sync -d "$dir"
