package sim

import (
	"encoding/base64"
	"fmt"
	"path"
	"strings"

	"github.com/ha-install/ha-install/provision/backup"
)

// Holdings answers schedule/holdings.sh, whose argument is a store of backups.
func (h *Host) Holdings(args []string) (out []byte, _ error) {
	for _, file := range h.under(args[0]) {
		name, content := strings.TrimPrefix(file, args[0]+"/"), h.Files[file].Content
		if strings.Contains("/"+name, "/.") {
			continue
		}
		out = fmt.Appendln(out, "file", len(content), name)
		if backup.IsName(path.Dir(name)) && path.Base(name) == backup.ManifestFile {
			out = fmt.Appendln(out, "manifest", base64.StdEncoding.EncodeToString(content), name)
		}
	}
	return out, nil
}
