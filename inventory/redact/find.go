package redact

import (
	"encoding/base64"
	"fmt"
	"net/url"
	"regexp"
	"strconv"
	"strings"
)

var (
	// A password that nobody has escaped may contain "/" and "@".
	urlLogin = regexp.MustCompile(`://([^\s/:@]*)(?::(\S+))?@`)
	urlQuery = regexp.MustCompile(`://[^\s?]+\?(\S+)`)
)

// shortestToken tells a token from a user's name, and from a parameter such as ref=main.
const shortestToken = 16

func secretsInURLs(text string) (all []string) {
	for _, login := range urlLogin.FindAllStringSubmatch(text, -1) {
		user, password := login[1], login[2]
		if password == "" && len(user) >= shortestToken {
			password = user
		}
		unescaped, _ := url.PathUnescape(password) // empty if it is not escaped
		all = append(all, password, unescaped)
	}
	for _, query := range urlQuery.FindAllStringSubmatch(text, -1) {
		for parameter := range strings.SplitSeq(query[1], "&") {
			if name, value, _ := strings.Cut(parameter, "="); len(value) >= shortestToken || secretName.MatchString(name) {
				all = append(all, value)
			}
		}
	}
	return all
}

// AddURLs adds the passwords and tokens of the URLs in texts.
func AddURLs(texts ...string) {
	for _, text := range texts {
		Add(secretsInURLs(text)...)
	}
}

// AddLogin adds a password, and the header in which HTTP sends it.
func AddLogin(user, password string) {
	if password != "" {
		Add(password, base64.StdEncoding.EncodeToString([]byte(user+":"+password)))
	}
}

// secretName leaves out names such as existingSecret and topologyKey, whose values errors must be able to name.
var secretName = regexp.MustCompile(`(?i)(password|passwd|passphrase|token|authorization|url-?header|(^|[._-])(auth|pass)|(^|client[_-]?|_)secret|` +
	`(secret|access|api|private)[_-]?key|key[_-]?data)$`)

var headerName = regexp.MustCompile(`(?i)^(authorization: ?)?(bearer |basic )?`)

// AddFields adds those values of a decoded JSON document whose names sound secret, and the secrets of its URLs.
func AddFields(document any) { addFields("", document) }

func addFields(name string, value any) {
	switch v := value.(type) {
	case map[string]any:
		for key, field := range v {
			if given, named := v["name"].(string); named && key == "value" { // a flag or a variable
				key = given
			}
			addFields(key, field)
		}
	case []any:
		for _, item := range v {
			addFields(name, item)
		}
	case float64:
		addFields(name, strconv.FormatFloat(v, 'f', -1, 64))
	case int, int64:
		addFields(name, fmt.Sprint(v))
	case string:
		AddURLs(v)
		if secretName.MatchString(name) {
			Add(v, headerName.ReplaceAllString(v, ""))
		}
	}
}
