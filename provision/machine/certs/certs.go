package certs

import (
	"bytes"
	"cmp"
	"crypto/x509"
	"errors"
	"fmt"
	"slices"
	"time"

	"k8s.io/client-go/util/cert"
)

// State is the expiry status of a certificate, or the worst of several.
type State string

const (
	Good    State = "ok"
	Due     State = "due"     // expires within the warning period
	Expired State = "expired" // or is not valid yet
	Damaged State = "damaged" // of a report: a file is missing, or cannot be loaded
)

// Certificate is one certificate on a host.
type Certificate struct {
	File      string    `json:"file"`
	Subject   string    `json:"subject"`         // its distinguished name
	Names     []string  `json:"names,omitempty"` // DNS names, then IP addresses
	Issuer    string    `json:"issuer"`          // the distinguished name of its CA
	Serial    string    `json:"serial"`          // hexadecimal
	CA        bool      `json:"ca,omitempty"`
	NotBefore time.Time `json:"notBefore"`
	NotAfter  time.Time `json:"notAfter"`
	State     State     `json:"state"`
	Changed   time.Time `json:"changed"`           // when the file was written, by the host's clock
	Renewal   string    `json:"renewal,omitempty"` // its name for `kubeadm certs renew`
	Process   string    `json:"process,omitempty"` // what reads the file
	// Served is the certificate that the process presents; nil if no process serves this file.
	Served *Served `json:"served,omitempty"`
	// Restart says why the process needs a restart to use the file; empty if it does not.
	Restart string `json:"restart,omitempty"`

	raw []byte
}

// Served is the certificate that a process presents in a TLS handshake.
type Served struct {
	Address  string     `json:"address"`
	Serial   string     `json:"serial,omitempty"` // hexadecimal; empty: no certificate was seen
	NotAfter *time.Time `json:"notAfter,omitempty"`
	Same     bool       `json:"same"`            // matches the file
	Err      string     `json:"error,omitempty"` // a handshake or verification error, other than expiry
}

// Found is a certificate file read from a host.
type Found struct {
	PEM     []byte    // certificates alone
	Changed time.Time // when it was written
}

// Seen holds a host's certificate files and process start times.
type Seen struct {
	Files map[string]Found     // by path
	Began map[string]time.Time // start time by process name; the oldest if several match
}

// slack is the tolerance when comparing file and process times. The kernel reports
// its boot time in whole seconds.
const slack = time.Second

// List returns the certificates found, in the order of files, with their state at
// now. It also returns an error for each file that does not parse.
func List(files []File, seen Seen, now time.Time, within time.Duration) ([]Certificate, []error) {
	var all []Certificate
	var bad []error
	for _, f := range files {
		found, ok := seen.Files[f.Path]
		if !ok || len(bytes.TrimSpace(found.PEM)) == 0 && f.Path == confDir+"/kubelet.conf" {
			continue
		}
		parsed, err := cert.ParseCertsPEM(found.PEM)
		if err != nil {
			bad = append(bad, unreadableError(f.Path))
			continue
		}
		for i, p := range parsed {
			c := describe(p)
			c.File, c.Changed, c.State = f.Path, found.Changed.UTC(), stateOf(p, now, within)
			if i == 0 { // what follows is its chain
				c.Renewal, c.Process = f.Renewal, f.Process
				c.Restart = restartReason(f, found, seen)
			}
			all = append(all, c)
		}
	}
	return all, bad
}

// unreadableError is the path of a file without a certificate.
type unreadableError string

func (e unreadableError) Error() string { return string(e) + ": no certificate in it" }

// UnreadableFile returns the path that one of List's errors is about.
func UnreadableFile(err error) string {
	path, _ := errors.AsType[unreadableError](err)
	return string(path)
}

func describe(p *x509.Certificate) Certificate {
	c := Certificate{
		Subject: p.Subject.String(), Issuer: p.Issuer.String(), Serial: p.SerialNumber.Text(16), CA: p.IsCA,
		Names: slices.Clone(p.DNSNames), NotBefore: p.NotBefore.UTC(), NotAfter: p.NotAfter.UTC(), raw: p.Raw,
	}
	for _, ip := range p.IPAddresses {
		c.Names = append(c.Names, ip.String())
	}
	return c
}

func stateOf(p *x509.Certificate, now time.Time, within time.Duration) State {
	switch {
	case !now.Before(p.NotAfter), now.Before(p.NotBefore):
		return Expired
	case p.NotAfter.Sub(now) <= within:
		return Due
	}
	return Good
}

// restartReason returns a reason to restart if the process started before its file was written.
// A certificate that has kept its key needs none: etcd and the API server read such files again.
func restartReason(f File, found Found, seen Seen) string {
	began, runs := seen.Began[f.Process]
	if !runs || found.Changed.Sub(began) <= slack {
		return ""
	}
	if key, known := seen.Files[f.Key()]; known && key.Changed.Sub(began) <= slack {
		return ""
	}
	return fmt.Sprintf("%s runs since %s, before the file was written", f.Process, began.UTC().Format(time.RFC3339))
}

// RecordServed records a handshake with the certificate's process. shown is nil if the
// process presented no certificate.
func (c *Certificate) RecordServed(address string, shown *x509.Certificate, wrong error) {
	c.Served = &Served{Address: address}
	if wrong != nil {
		c.Served.Err = wrong.Error()
	}
	if shown == nil {
		return
	}
	end := shown.NotAfter.UTC()
	c.Served.Serial, c.Served.NotAfter, c.Served.Same = shown.SerialNumber.Text(16), &end, bytes.Equal(shown.Raw, c.raw)
	if !c.Served.Same {
		c.Restart = cmp.Or(c.Restart, fmt.Sprintf("what listens on %s shows the certificate %s", address, c.Served.Serial))
	}
}

// Worst returns the worst state at now, across files and served certificates.
func Worst(all []Certificate, now time.Time) State {
	worst := Good
	for _, c := range all {
		switch {
		case c.State == Expired, c.Served != nil && c.Served.NotAfter != nil && !now.Before(*c.Served.NotAfter):
			return Expired
		case c.State == Due:
			worst = Due
		}
	}
	return worst
}
