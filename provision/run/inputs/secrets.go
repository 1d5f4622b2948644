package inputs

import (
	"encoding/json"
	"os"
	"strings"

	"github.com/ha-install/ha-install/inventory/redact"
	"github.com/ha-install/ha-install/inventory/usertext"
	"github.com/ha-install/ha-install/provision/backup/copies"
	"github.com/ha-install/ha-install/provision/run/session"
)

// RegisterSecrets tells redact what an inventory holds or names, and which of its texts are public. A verb
// that never uses a secret may still meet it in a host's log, or in a journal. It runs no program, so it lacks the values of SOPS.
func RegisterSecrets(s *session.Session) {
	var document any
	data, _ := json.Marshal(s.Cluster) // it was decoded from YAML
	_ = json.Unmarshal(data, &document)
	redact.AddFields(document)
	registerFields(s, "", document)
	for _, a := range s.Cluster.Spec.Addons {
		for _, variable := range a.ValuesFromEnv {
			redact.Add(os.Getenv(variable))
		}
		if a.Login != nil {
			redact.AddLogin(a.Login.Username, os.Getenv(a.Login.PasswordFromEnv))
		}
	}
}

func registerFields(s *session.Session, path string, value any) {
	name := path[strings.LastIndex(path, ".")+1:]
	if name == "values" || name == "containerd" || name == "kubeletArgs" || strings.HasSuffix(name, "Configuration") {
		return // another program's settings, of which nothing is known to be public
	}
	switch v := value.(type) {
	case map[string]any:
		for key, field := range v {
			registerFields(s, path+"."+key, field)
		}
	case []any:
		for _, item := range v {
			registerFields(s, path, item)
		}
	case string:
		if name == "credentialsFile" || name == "sudoPasswordFile" || name == "urlFile" {
			registerFile(path, s.Path(v))
		}
		if !strings.ContainsAny(v, "@?") { // a URL may have a login or a query
			redact.Exempt(v)
		}
	}
}

// registerFile leaves errors to the verb that needs the file. It spares a pipe, which can be read only once.
func registerFile(path, file string) {
	if info, err := os.Stat(file); err != nil || !info.Mode().IsRegular() {
		return
	}
	switch {
	case strings.HasSuffix(path, ".sudoPasswordFile"):
		password, _ := usertext.ReadSecret(file)
		redact.Add(password)
	case strings.HasSuffix(path, ".urlFile"):
		_, _ = readURL(file)
	case strings.HasPrefix(path, ".spec.backup."):
		_ = copies.CheckCredentialsFile(file)
	default:
		_, _ = readLogin(file)
	}
}
