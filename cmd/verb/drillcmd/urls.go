package drillcmd

import (
	"crypto/x509"
	"errors"
	"fmt"
	"net/netip"
	"net/url"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/ha-install/ha-install/inventory/usertext"
	"github.com/ha-install/ha-install/provision/base/units"
	"github.com/ha-install/ha-install/provision/workflow/drill"
)

// urlFlags name the user's own URLs for a drill.
type urlFlags struct {
	urls        []string
	address, ca string
	gap         time.Duration
}

func (f *urlFlags) add(c *cobra.Command) {
	flags := c.Flags()
	flags.StringArrayVar(&f.urls, "url", nil, "also fetch this URL of your application, from this machine; may be repeated")
	flags.StringVar(&f.address, "url-address", "", "connect to this IP address for the URLs, instead of looking their names up")
	flags.StringVar(&f.ca, "url-ca", "", "verify the URLs' certificates with the CAs in this file, instead of this machine's")
	flags.DurationVar(&f.gap, "max-url-gap", 15*time.Second, "the longest time without a good answer from a URL; 0 for no limit")
}

// into checks the flags, and reports all that are wrong.
func (f *urlFlags) into(o *drill.Options) error {
	if len(f.urls) == 0 && f.address+f.ca != "" {
		return errors.New("--url-address and --url-ca need --url")
	}
	roots, unread := f.roots()
	wrong := []error{unread}
	if _, err := netip.ParseAddr(f.address); f.address != "" && err != nil {
		wrong = append(wrong, fmt.Errorf("--url-address: %q is not an IP address", f.address))
	}
	for i, text := range f.urls {
		parsed, err := url.Parse(strings.TrimSpace(text))
		if err != nil || parsed.Scheme != "http" && parsed.Scheme != "https" || parsed.Hostname() == "" {
			wrong = append(wrong, fmt.Errorf("--url number %d is invalid; want one such as https://shop.example.com/health", i+1))
		}
		o.URLs, o.Thresholds.URLGap = append(o.URLs, drill.URL{URL: parsed, Address: f.address, Roots: roots}), units.Seconds(f.gap)
	}
	return errors.Join(wrong...)
}

func (f *urlFlags) roots() (*x509.CertPool, error) {
	if f.ca == "" {
		return nil, nil
	}
	text, err := usertext.ReadFile(f.ca, usertext.Lines)
	if err != nil {
		return nil, fmt.Errorf("--url-ca: %w", err)
	}
	roots := x509.NewCertPool()
	if !roots.AppendCertsFromPEM(text) {
		return nil, fmt.Errorf("--url-ca: %s holds no certificate in PEM", f.ca)
	}
	return roots, nil
}
