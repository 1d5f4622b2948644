package templates

// BackupLabelFiles let the schedule's services run under SELinux. The program's directory is lib_t,
// and systemd leaves its own confined domain only for a program of type bin_t. Each start sets the
// label again, so it survives a relabelling and a new program.
func BackupLabelFiles() (files []File) {
	for _, unit := range []string{BackupService, receiveService} {
		files = append(files, labelFile(unit))
	}
	return files
}

func labelFile(unit string) File {
	return File{Path: systemdDir + unit + ".d/15-ha-install-enterprise.conf", Mode: 0o644,
		Content: []byte(Header + ".\n[Service]\nExecStartPre=-/usr/bin/chcon -t bin_t " + BackupProgram + "\n")}
}
