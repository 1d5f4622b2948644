package inventory

import (
	"errors"
	"fmt"
	"net/url"
	"path"
	"regexp"
	"strconv"
	"strings"

	"github.com/ha-install/ha-install/inventory/serverurl"
	"github.com/ha-install/ha-install/inventory/strictyaml"
)

// BackupCopy is one destination for copies of backups.
type BackupCopy struct {
	// The destination: s3://bucket/prefix, sftp://user@host:port/dir, or masters:///dir for a directory on
	// every master. In an SFTP address, /~/dir is below the user's home.
	To string `json:"to"`
	// How to log in to an SFTP server. It inherits nothing from spec.ssh. The user and port belong in the
	// URL, and sudo does not apply. A schedule needs identityFiles, and cannot use an agent or a bastion.
	SSH SSH `json:"ssh,omitempty"`
	// The URL of the S3 server. Only a loopback address may use http://. Default: Amazon's server for the
	// region.
	Endpoint string `json:"endpoint,omitempty"`
	// The S3 region. Default: the one that the storage names, after a first try with $AWS_REGION or else
	// us-east-1.
	Region string `json:"region,omitempty"`
	// A file with the S3 keys, in the format of ~/.aws/credentials: aws_access_key_id and
	// aws_secret_access_key under [default]. The path is relative to the inventory, or starts with ~/.
	// Default: $AWS_ACCESS_KEY_ID and $AWS_SECRET_ACCESS_KEY, else ~/.aws/credentials.
	CredentialsFile string `json:"credentialsFile,omitempty"`
	// A file with the CA certificates that verify the S3 server. The path is relative to the inventory, or
	// starts with ~/. Default: the system's CAs.
	CAFile string `json:"caFile,omitempty"`
}

// CopyScheme is the URL scheme of a destination.
type CopyScheme string

// The supported schemes.
const (
	CopySFTP    CopyScheme = "sftp"
	CopyS3      CopyScheme = "s3"
	CopyMasters CopyScheme = "masters"
)

// CopyDestination is the parsed URL of a destination.
type CopyDestination struct {
	Scheme CopyScheme
	User   string // sftp; may be ""
	Host   string // the sftp server or the s3 bucket
	Port   int    // sftp; 0 for ssh's default
	// Dir is a clean absolute path. For s3 it is the prefix, which may be empty,
	// without leading or trailing slashes.
	Dir string
}

// copyProblem is what is wrong with one field of a BackupCopy.
type copyProblem struct{ field, message, hint string }

const copyForms = "want sftp://user@host:port/dir, s3://bucket/prefix, or masters:///dir"

var bucketName = regexp.MustCompile(`^[a-z0-9][a-z0-9.-]{1,61}[a-z0-9]$`)

// Destination parses the URL. Its error never contains a password.
func (c BackupCopy) Destination() (CopyDestination, error) {
	p, problem := c.destination()
	if problem != nil {
		return p, errors.New(problem.message + "; " + problem.hint)
	}
	return p, nil
}

func (c BackupCopy) destination() (CopyDestination, *copyProblem) {
	wrong := func(message, hint string) (CopyDestination, *copyProblem) {
		return CopyDestination{}, &copyProblem{"to", message, hint}
	}
	u, err := url.Parse(c.To)
	if err != nil || u.Opaque != "" { // not quoted: it may hold a password
		return wrong("not a URL", copyForms)
	}
	if _, secret := u.User.Password(); secret {
		return wrong("holds a password", "remove it: SFTP logs in with a key or an agent, S3 takes its keys from the environment or from credentialsFile")
	}
	if u.RawQuery != "" || u.Fragment != "" {
		return wrong(strictyaml.Quote(c.To)+" has a query or fragment", "remove everything from \"?\" or \"#\" on; endpoint and region are separate fields")
	}
	p := CopyDestination{Scheme: CopyScheme(u.Scheme), User: u.User.Username(), Host: u.Hostname(), Dir: path.Clean("/" + u.Path)}
	if port := u.Port(); port != "" {
		if p.Port, err = strconv.Atoi(port); err != nil || p.Port < 1 || p.Port > 65535 {
			return wrong(port+" is not a port", "want 1 to 65535")
		}
	}
	switch p.Scheme {
	case CopySFTP:
		if p.Host == "" || p.Dir == "/" {
			return wrong(strictyaml.Quote(c.To)+" lacks a host or a directory", "want sftp://user@host:port/dir")
		}
	case CopyS3:
		if !bucketName.MatchString(p.Host) || p.User != "" || p.Port != 0 {
			return wrong(strictyaml.Quote(c.To)+" does not begin with a bucket's name", "want s3://bucket/prefix; the storage's address is the endpoint")
		}
		p.Dir = strings.Trim(p.Dir, "/")
	case CopyMasters:
		if u.Host != "" || u.User != nil || strings.Count(p.Dir, "/") < 2 {
			return wrong(strictyaml.Quote(c.To)+" is not a directory on the control plane hosts", "want masters:///dir at least two levels deep, such as masters:///var/backups/ha-install")
		}
	default:
		return wrong(strictyaml.Quote(c.To)+" has an unknown scheme", copyForms)
	}
	return p, nil
}

// problems lists everything that is wrong with the destination.
func (c BackupCopy) problems() []copyProblem {
	p, wrong := c.destination()
	if wrong != nil {
		return []copyProblem{*wrong}
	}
	var all []copyProblem
	only := func(scheme CopyScheme, field string, given bool) {
		if given && p.Scheme != scheme {
			all = append(all, copyProblem{field, fmt.Sprintf("does not apply to %s", p.Scheme), fmt.Sprintf("it belongs to %s://", scheme)})
		}
	}
	only(CopyS3, "endpoint", c.Endpoint != "")
	only(CopyS3, "region", c.Region != "")
	only(CopyS3, "credentialsFile", c.CredentialsFile != "")
	only(CopyS3, "caFile", c.CAFile != "")
	if p.Scheme == CopyS3 && c.Endpoint != "" {
		if message := serverurl.S3Problem(c.Endpoint); message != "" {
			all = append(all, copyProblem{"endpoint", message, "want one such as https://s3.example.com"})
		}
	}
	return all
}

// ParseCopyTo parses a destination from the command line. It takes the inventory's
// URLs; s3:// also accepts ?endpoint=...&region=... at the end.
func ParseCopyTo(text string) (BackupCopy, error) {
	bare, query, _ := strings.Cut(text, "?")
	c := BackupCopy{To: bare}
	values, err := url.ParseQuery(query)
	if err != nil {
		return c, errors.New("invalid query after \"?\"; want endpoint=URL and region=NAME")
	}
	for name, v := range values {
		switch {
		case name == "endpoint" && len(v) == 1:
			c.Endpoint = v[0]
		case name == "region" && len(v) == 1:
			c.Region = v[0]
		default:
			return c, fmt.Errorf("%s in the query: want endpoint and region, once each; never put keys in a URL", strictyaml.Quote(name))
		}
	}
	for _, p := range c.problems() {
		return c, fmt.Errorf("%s: %s; %s", p.field, p.message, p.hint)
	}
	return c, nil
}

// copies validates the destinations of backups.
func (v *validator) copies() {
	first := map[string]string{}
	for i, c := range v.c.Spec.Backup.Copies {
		at := fmt.Sprintf("spec.backup.copies[%d]", i)
		if v.HasError(at) || !v.required(at+".to", c.To, copyForms) {
			continue
		}
		for _, p := range c.problems() {
			v.err(at+"."+p.field, p.message, p.hint)
		}
		place, wrong := c.destination()
		if wrong != nil {
			continue
		}
		key := fmt.Sprintf("%+v %s", place, c.Endpoint)
		if earlier, taken := first[key]; taken {
			v.err(at+".to", "the same as "+v.line(earlier), "remove one")
		} else {
			first[key] = at + ".to"
		}
		v.copySSH(at+".ssh", c.SSH, place)
	}
}

// stateDir holds ha-install's state on a master, including its scheduled backups.
const stateDir = "/var/lib/ha-install/"

// scheduledCopies reports destinations that masters cannot use for scheduled backups.
func (v *validator) scheduledCopies() {
	for i, c := range v.c.Spec.Backup.Copies {
		at := fmt.Sprintf("spec.backup.copies[%d]", i)
		place, wrong := c.destination()
		if wrong != nil || v.HasError(at) {
			continue
		}
		if place.Scheme == CopySFTP && len(c.SSH.IdentityFiles) == 0 {
			v.err(at, "masters send scheduled backups there but have no key for it: they cannot use this machine's agent or ~/.ssh",
				"write ssh: {identityFiles: [FILE]}, a dedicated key without a passphrase; it is copied to the masters")
		}
		if c.SSH.Bastion != nil && c.SSH.Bastion.Address != NoBastion {
			v.err(at+".ssh.bastion", "masters send scheduled backups there and cannot use a bastion", "remove it, and give the server an address that masters reach")
		}
		if place.Scheme == CopyMasters && strings.HasPrefix(place.Dir+"/", stateDir) {
			v.err(at+".to", stateDir+" is reserved for ha-install's own files", "want another directory, such as masters:///var/backups/ha-install")
		}
		if place.Scheme == CopyMasters && len(v.c.ControlPlanes()) == 1 {
			v.warn(at+".to", "with only one master, scheduled backups are not copied anywhere", "use an sftp:// or s3:// destination")
		}
		if strings.HasPrefix(c.Endpoint, "http://") {
			v.warn(at+".endpoint", "masters send scheduled backups there, but a loopback address points to the master itself", "want https:// and an address that masters reach")
		}
	}
}

// copySSH validates the SSH settings of a destination.
func (v *validator) copySSH(at string, s SSH, place CopyDestination) {
	if place.Scheme != CopySFTP {
		if v.Given(at) {
			v.err(at, fmt.Sprintf("does not apply to %s", place.Scheme), "it belongs to sftp://")
		}
		return
	}
	for field, given := range map[string]bool{".user": s.User != "", ".port": v.Given(at + ".port")} {
		if given {
			v.err(at+field, "belongs in the URL", "write sftp://user@host:port/dir, and remove it here")
		}
	}
	for _, field := range []string{".sudo", ".sudoPasswordFile"} {
		if v.Given(at + field) {
			v.err(at+field, "does not apply to SFTP", "remove it")
		}
	}
	v.ssh(at, s, false)
	v.reachable(strings.TrimSuffix(at, ".ssh")+".to", place.Host)
}
