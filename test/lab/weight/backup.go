package weight

import (
	"context"
	"errors"
	"os"
	"path"
	"path/filepath"

	"github.com/ha-install/ha-install/test/lab"
)

// scheduledBackups is where a master keeps the backups that it has taken by itself.
const scheduledBackups = "/var/lib/ha-install/backups"

// PlaceBackup puts a backup of this machine where one master's schedule would have left it, past the network.
// It returns the backup's URL.
func PlaceBackup(ctx context.Context, l *lab.Lab, master, backup string) (string, error) {
	files, err := os.ReadDir(backup)
	if err != nil {
		return "", err
	}
	cluster, name := filepath.Base(filepath.Dir(backup)), filepath.Base(backup)
	there := path.Join(scheduledBackups, cluster, name)
	for _, file := range files {
		content, err := os.Open(filepath.Join(backup, file.Name()))
		if err != nil {
			return "", err
		}
		err = l.Send(ctx, master, path.Join(there, file.Name()), content)
		if err := errors.Join(err, content.Close()); err != nil {
			return "", err
		}
	}
	return "masters://" + there, nil
}
