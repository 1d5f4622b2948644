// Package serverurl checks the addresses of HTTP servers that users name. All but loopback need TLS.
package serverurl

import (
	"errors"
	"fmt"
	"net/netip"
	"net/url"
	"strconv"
	"strings"
)

// FileMirror checks the URL of a mirror of files, and returns it without a final slash.
// The errors leave out the URL, which may hold a password.
func FileMirror(text string) (string, error) {
	if text == "" {
		return "", nil
	}
	u, err := Mirror(text)
	if err != nil {
		return "", err
	}
	return u.String(), nil
}

// ImageMirror checks the address of a registry, and returns it as HOST[:PORT][/PREFIX].
func ImageMirror(text string) (string, error) {
	if text == "" {
		return "", nil
	}
	u, err := Mirror(text)
	if err != nil {
		return "", err
	}
	if u.User != nil {
		return "", errors.New("the registry's address holds a login, which docker login or podman login should keep")
	}
	return u.Host + strings.TrimSuffix(u.Path, "/v2"), nil
}

// Parse parses the address of an HTTP server. scheme is used if it has none.
func Parse(text, scheme string) (*url.URL, error) {
	if text = strings.TrimSpace(text); !strings.Contains(text, "://") {
		text = scheme + "://" + text
	}
	u, err := url.Parse(strings.TrimRight(text, "/"))
	if err != nil || u.Hostname() == "" || u.RawQuery+u.Fragment != "" || u.Scheme != "https" && u.Scheme != "http" {
		return nil, errors.New("not a server's address with an optional path")
	}
	return u, nil
}

// Mirror parses an address whose scheme may be missing.
func Mirror(text string) (*url.URL, error) {
	u, err := Parse(text, "https")
	if err != nil {
		return nil, fmt.Errorf("the mirror is %w", err)
	}
	if u.Scheme == "http" && !onLoopback(u) {
		return nil, errors.New("the mirror uses plain HTTP, which does not protect the sums of unsigned files")
	}
	return u, nil
}

// S3Problem says what is wrong with the address of an S3 storage.
func S3Problem(text string) string {
	u, err := url.Parse(text)
	switch {
	case err != nil || u.Host == "" || u.User != nil || strings.Trim(u.Path, "/") != "" || u.RawQuery != "" || u.Fragment != "":
		return "not the bare address of a server" // not quoted: it may hold a password
	case u.Scheme == "http":
		if onLoopback(u) {
			return ""
		}
		return "http:// does not verify the server, so backups could be intercepted"
	case u.Scheme != "https":
		return strconv.Quote(text) + " is not https://"
	}
	return ""
}

func onLoopback(u *url.URL) bool {
	ip, _ := netip.ParseAddr(u.Hostname())
	return ip.IsLoopback() || u.Hostname() == "localhost"
}
