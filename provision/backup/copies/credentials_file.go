package copies

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"maps"
	"os"
	"regexp"
	"slices"
	"strings"

	"github.com/minio/minio-go/v7/pkg/credentials"
	"gopkg.in/ini.v1"

	"github.com/ha-install/ha-install/inventory/redact"
	"github.com/ha-install/ha-install/inventory/usertext"
	"github.com/ha-install/ha-install/provision/remote/sshconn"
)

// fileCredentials reads a file in the form of ~/.aws/credentials; "" is the
// user's own. minio's reader fails on UTF-16, and its errors quote the secret.
func fileCredentials(file string) (*credentials.Credentials, error) {
	file = cmp.Or(file, os.Getenv("AWS_SHARED_CREDENTIALS_FILE"), sshconn.Absolute("~/.aws/credentials", ""))
	text, err := usertext.ReadFile(file, usertext.Lines)
	if err != nil {
		return nil, err
	}
	name := profileName()
	profile, err := readProfile(text, name)
	if err != nil {
		return nil, err
	}
	if profile["credential_process"] != "" {
		return credentials.NewFileAWSCredentials(file, name), nil
	}
	id, secret := profile["aws_access_key_id"], profile["aws_secret_access_key"]
	token := sessionToken(profile)
	redact.Add(secret, token)
	if id == "" || secret == "" {
		return nil, fmt.Errorf("they are not complete: [%s] needs aws_access_key_id and aws_secret_access_key", name)
	}
	for _, key := range []string{id, secret} {
		if what := usertext.Lookalike(string([]rune(key)[0])); what != "" {
			return nil, fmt.Errorf("a key begins with %s", what)
		}
	}
	return credentials.NewStaticV4(id, secret, token), nil
}

var (
	// valueStart gets a second "=", because the library takes a value that begins with ` or """ for several lines.
	valueStart = regexp.MustCompile(`(?m)^[ \t]*\w+[ \t]*[=:]`)
	// The AWS CLI takes a value as it is. Its SDK for Go also drops quotes, and a comment after a space.
	decorated = regexp.MustCompile(`^(?:"(.*?)"|'(.*?)'|(.*?))(?:\s+[#;].*)?$`)
)

// readProfile returns the settings of a profile. Its errors quote no value.
func readProfile(text []byte, name string) (map[string]string, error) {
	if bytes.Contains(bytes.ToLower(text), []byte("access key id,")) {
		return nil, errors.New("it is the CSV file of AWS's console; copy its keys into a profile")
	}
	options := ini.LoadOptions{InsensitiveKeys: true, IgnoreInlineComment: true, IgnoreContinuation: true}
	parsed, err := ini.LoadSources(options, valueStart.ReplaceAll(text, []byte("$0=")))
	if err != nil {
		return nil, errors.New(`a line is neither "[profile]" nor "key = value"`)
	}
	sections := map[string]*ini.Section{}
	for _, section := range parsed.Sections()[1:] { // the first has the lines before any profile
		words := strings.Fields(section.Name())
		if len(words) == 2 && words[0] == "profile" { // as in ~/.aws/config
			sections[words[1]] = cmp.Or(sections[words[1]], section)
		} else {
			sections[strings.TrimSpace(section.Name())] = section
		}
	}
	if sections[name] == nil && len(sections) > 0 {
		others := strings.Join(slices.Sorted(maps.Keys(sections)), "], [")
		return nil, fmt.Errorf("it has no line [%s], only [%s]; rename one, or name it in AWS_PROFILE", name, others)
	} else if sections[name] == nil {
		return nil, fmt.Errorf("it has no line [%s]", name)
	}
	profile := map[string]string{}
	for _, key := range sections[name].Keys() {
		value := strings.TrimSpace(strings.TrimPrefix(key.Value(), "="))
		profile[key.Name()] = decorated.ReplaceAllString(value, "$1$2$3")
	}
	return profile, nil
}

// HasSessionToken reports whether a file has temporary keys. It runs no program that the file names.
func HasSessionToken(file string) bool {
	text, _ := usertext.ReadFile(file, usertext.Lines) // CheckCredentialsFile reports both errors
	profile, _ := readProfile(text, profileName())
	return sessionToken(profile) != ""
}

func profileName() string {
	return cmp.Or(os.Getenv("AWS_PROFILE"), "default")
}

func sessionToken(profile map[string]string) string {
	return cmp.Or(profile["aws_session_token"], profile["aws_security_token"])
}

// CheckCredentialsFile says why a file does not hold S3 keys. It runs no program that the file names.
func CheckCredentialsFile(file string) error {
	_, err := fileCredentials(file)
	return err
}
