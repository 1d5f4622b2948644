package inputs

import (
	"fmt"
	"net/url"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/inventory/usertext"
	"github.com/ha-install/ha-install/provision/base/alert"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/templates"
)

// AlertReceivers reads what the masters need to reach the receivers and the heartbeat of spec.alerts. It also lists the
// files that this machine cannot use. It stands apart from CheckFiles, so that those keep nobody from repairing a cluster.
func AlertReceivers(s *session.Session) (all []templates.AlertReceiver, _ []inventory.Issue) {
	f := &fileCheck{session: s}
	for i, r := range s.Cluster.Spec.Alerts.Receivers {
		all = append(all, f.receiver(fmt.Sprintf("spec.alerts.receivers[%d]", i), r))
	}
	if h := s.Cluster.Spec.Alerts.Heartbeat; h != nil {
		heartbeat := inventory.Receiver{Name: inventory.HeartbeatName, URLFile: h.URLFile, CAFile: h.CAFile}
		all = append(all, f.receiver("spec.alerts.heartbeat", heartbeat))
	}
	return all, append(f.absent, f.wrong...)
}

func (f *fileCheck) receiver(at string, r inventory.Receiver) templates.AlertReceiver {
	const relative = "; a relative path starts at the inventory's directory"
	to := templates.AlertReceiver{Name: r.Name, Format: r.Format}
	if r.CAFile != "" {
		ca, err := readCertificates(f.session.Path(r.CAFile))
		if err != nil {
			f.add(at+".caFile", err, "want certificates in PEM"+relative)
		}
		to.CA = string(ca)
	}
	u, err := readURL(f.session.Path(r.URLFile))
	if err != nil {
		f.add(at+".urlFile", err, "want the URL on the first line"+relative)
		return to
	}
	to.URL = u.String()
	if proxy, err := ProxyFor(f.session, u); err != nil {
		f.add(at+".urlFile", err, "the masters reach this URL through spec.proxy")
	} else if proxy != nil {
		to.Proxy = proxy.String()
	}
	return to
}

func readURL(file string) (*url.URL, error) {
	line, err := usertext.ReadSecret(file)
	if err != nil {
		return nil, err
	}
	u, err := alert.ParseURL(line)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", file, err)
	}
	return u, nil
}
