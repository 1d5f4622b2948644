package copies

import (
	"cmp"
	"errors"
	"fmt"
	"net/url"
	"os"
	"strings"

	"github.com/minio/minio-go/v7/pkg/credentials"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/inventory/redact"
	"github.com/ha-install/ha-install/inventory/usertext"
	"github.com/ha-install/ha-install/provision/remote/sshconn"
)

// findCredentials loads the keys from the file, else the environment, else
// ~/.aws/credentials. It never falls back to anonymous access.
func findCredentials(file string) (keys *credentials.Credentials, v credentials.Value, source string, err error) {
	if file == "" && os.Getenv("AWS_ACCESS_KEY_ID") != "" {
		keys, source = credentials.NewEnvAWS(), "AWS_ACCESS_KEY_ID of the environment"
	} else {
		source = cmp.Or(file, "~/.aws/credentials")
		keys, err = fileCredentials(file)
	}
	if err == nil {
		v, err = keys.GetWithContext(nil)
	}
	redact.Add(v.SecretAccessKey, v.SessionToken)
	if err == nil && (v.AccessKeyID == "" || v.SecretAccessKey == "") {
		err = errors.New("they are not complete")
	}
	if err != nil {
		err = fmt.Errorf("no credentials in %s: %w\nrun: set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, "+
			"or name a file in the format of ~/.aws/credentials in credentialsFile", source, err)
	}
	return keys, v, source, err
}

// BucketKeys returns what another machine needs to reach the bucket: this machine's keys
// in ~/.aws/credentials format, their source, and the CAs. It rejects temporary keys.
// The keys carry the region that this machine would try first, unless the inventory names one.
func BucketKeys(c inventory.BackupCopy, baseDir string) (keys []byte, source string, ca []byte, err error) {
	_, v, source, err := findCredentials(sshconn.Absolute(c.CredentialsFile, baseDir))
	if err != nil {
		return nil, source, nil, err
	}
	if v.SessionToken != "" {
		return nil, source, nil, fmt.Errorf("the credentials of %s are temporary (there is a session token)", source)
	}
	if strings.ContainsAny(v.AccessKeyID+v.SecretAccessKey, "\n\r") {
		return nil, source, nil, fmt.Errorf("the credentials of %s contain a line break", source)
	}
	if name := sshconn.Absolute(c.CAFile, baseDir); name != "" {
		if _, err = transportFor(true, name); err == nil {
			ca, err = usertext.ReadFile(name, usertext.PEM)
		}
	}
	keys = fmt.Appendf(nil, "[default]\naws_access_key_id = %s\naws_secret_access_key = %s\n", v.AccessKeyID, v.SecretAccessKey)
	if region := usersRegion(sshconn.Absolute(c.CredentialsFile, baseDir)); c.Region == "" && region != "" {
		keys = fmt.Appendf(keys, "region = %s\n", region)
	}
	return keys, source, ca, err
}

// proxyKey is the setting of a master's credentials file that holds the proxy's URL, with its login.
// Only root reads that file, whereas systemd shows a unit's environment to everybody.
const proxyKey = "ha_install_proxy"

// WithProxy adds a proxy to the keys from BucketKeys, if proxyFor has one for the storage's address.
func WithProxy(keys []byte, c inventory.BackupCopy, baseDir string, proxyFor func(*url.URL) (*url.URL, error)) ([]byte, error) {
	at, err := c.Destination()
	if err != nil {
		return nil, err
	}
	storage, err := url.Parse(cmp.Or(c.Endpoint, "https://"+at.Host+"."+amazonHost(firstRegion(c, baseDir))))
	if err != nil {
		return nil, errors.New("endpoint: not a URL") // not quoted: it may hold a password
	}
	proxy, err := proxyFor(storage)
	if err != nil || proxy == nil {
		return keys, err
	}
	return fmt.Appendf(keys, "%s = %s\n", proxyKey, proxy), nil
}

// profileIn returns the settings in a credentials file, or none.
func profileIn(file string) map[string]string {
	if file == "" {
		return nil
	}
	text, _ := usertext.ReadFile(file, usertext.Lines) // findCredentials reports both errors
	profile, _ := readProfile(text, profileName())
	return profile
}

// usersRegion returns the region of the environment, or else that of a credentials file, or "".
func usersRegion(file string) string {
	return regionName.FindString(cmp.Or(os.Getenv("AWS_REGION"), os.Getenv("AWS_DEFAULT_REGION"), profileIn(file)["region"]))
}
