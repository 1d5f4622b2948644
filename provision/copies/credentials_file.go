package copies

import (
	"cmp"
	"errors"
	"fmt"
	"os"

	"github.com/minio/minio-go/v7/pkg/credentials"
	"gopkg.in/ini.v1"

	"github.com/ha-install/ha-install/inventory/usertext"
	"github.com/ha-install/ha-install/provision/sshconn"
)

// fileCredentials reads a file in the form of ~/.aws/credentials; "" is the
// user's own. minio's reader fails on UTF-16, and its errors quote the secret.
func fileCredentials(file string) (*credentials.Credentials, error) {
	file = cmp.Or(file, os.Getenv("AWS_SHARED_CREDENTIALS_FILE"), sshconn.Absolute("~/.aws/credentials", ""))
	text, err := usertext.ReadFile(file, usertext.Lines)
	if err != nil {
		return nil, err
	}
	parsed, err := ini.LoadSources(ini.LoadOptions{InsensitiveKeys: true}, text)
	if err != nil {
		return nil, errors.New(`a line is neither "[profile]" nor "key = value"`)
	}
	name := cmp.Or(os.Getenv("AWS_PROFILE"), "default")
	profile, err := parsed.GetSection(name)
	if err != nil {
		return nil, fmt.Errorf("it has no line [%s]", name)
	}
	if profile.Key("credential_process").String() != "" {
		return credentials.NewFileAWSCredentials(file, name), nil
	}
	id, secret := profile.Key("aws_access_key_id").String(), profile.Key("aws_secret_access_key").String()
	if id == "" || secret == "" {
		return nil, fmt.Errorf("they are not complete: [%s] needs aws_access_key_id and aws_secret_access_key", name)
	}
	for _, key := range []string{id, secret} {
		if what := usertext.Lookalike(string([]rune(key)[0])); what != "" {
			return nil, fmt.Errorf("a key begins with %s", what)
		}
	}
	return credentials.NewStaticV4(id, secret, profile.Key("aws_session_token").String()), nil
}

// CheckCredentialsFile says why a file does not hold S3 keys. It runs no program that the file names.
func CheckCredentialsFile(file string) error {
	_, err := fileCredentials(file)
	return err
}
