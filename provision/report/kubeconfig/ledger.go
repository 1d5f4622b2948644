package kubeconfig

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	certutil "k8s.io/client-go/util/cert"
	"k8s.io/client-go/util/retry"

	"github.com/ha-install/ha-install/provision/kube"
	"github.com/ha-install/ha-install/provision/run/session"
)

// The ledger is a ConfigMap, so that writing it needs no lock and backups have it.
const (
	ledgerName = "ha-install-user-certificates"
	ledgerKey  = "issued.json"
	// ledgerBytes keeps it well below the limit of an object. That is about 2,000 certificates.
	ledgerBytes = 512 << 10
)

// Certificate records one that ForUser has issued. It has no secret.
type Certificate struct {
	Issued   time.Time `json:"issued"`
	By       string    `json:"by"`
	User     string    `json:"user"`
	Groups   []string  `json:"groups"`
	NotAfter time.Time `json:"notAfter"`
	Serial   string    `json:"serial"` // hexadecimal
}

// Certificates lists those that ForUser has issued, newest first.
func Certificates(ctx context.Context, s *session.Session) ([]Certificate, error) {
	client, err := s.AnyAPI(ctx)
	if err != nil {
		return nil, err
	}
	_, all, err := readLedger(ctx, client)
	return all, err
}

// readLedger returns a ConfigMap without a resourceVersion if there is none yet.
func readLedger(ctx context.Context, client *kube.Client) (*corev1.ConfigMap, []Certificate, error) {
	all := []Certificate{}
	ledger, err := client.CoreV1().ConfigMaps(metav1.NamespaceSystem).Get(ctx, ledgerName, metav1.GetOptions{})
	if apierrors.IsNotFound(err) {
		return &corev1.ConfigMap{ObjectMeta: metav1.ObjectMeta{Name: ledgerName}}, all, nil
	}
	if err == nil {
		err = json.Unmarshal([]byte(ledger.Data[ledgerKey]), &all)
	}
	if err != nil {
		return nil, nil, fmt.Errorf("the ConfigMap kube-system/%s: %w", ledgerName, err)
	}
	return ledger, all, nil
}

// record adds a certificate to the ledger. Two operators may do so at the same moment.
func record(ctx context.Context, client *kube.Client, certPEM []byte, by string) error {
	certs, err := certutil.ParseCertsPEM(certPEM)
	if err != nil {
		return err
	}
	c := certs[0]
	entry := Certificate{
		Issued: time.Now().UTC().Truncate(time.Second), By: by, User: c.Subject.CommonName,
		Groups: append([]string{}, c.Subject.Organization...), NotAfter: c.NotAfter, Serial: c.SerialNumber.Text(16),
	}
	lostRace := func(err error) bool { return apierrors.IsConflict(err) || apierrors.IsAlreadyExists(err) }
	return retry.OnError(retry.DefaultBackoff, lostRace, func() error { return addToLedger(ctx, client, entry) })
}

func addToLedger(ctx context.Context, client *kube.Client, entry Certificate) error {
	ledger, all, err := readLedger(ctx, client)
	if err != nil {
		return err
	}
	text, err := encodeNewest(append([]Certificate{entry}, all...))
	if err != nil {
		return err
	}
	ledger.Data = map[string]string{ledgerKey: text}
	if maps := client.CoreV1().ConfigMaps(metav1.NamespaceSystem); ledger.ResourceVersion == "" {
		_, err = maps.Create(ctx, ledger, metav1.CreateOptions{})
	} else {
		_, err = maps.Update(ctx, ledger, metav1.UpdateOptions{})
	}
	return err
}

// encodeNewest drops the oldest certificates until the others fit.
func encodeNewest(all []Certificate) (string, error) {
	for ; len(all) > 0; all = all[:len(all)-1] {
		if text, err := json.Marshal(all); err != nil || len(text) <= ledgerBytes {
			return string(text), err
		}
	}
	return "", errors.New("its groups are too many")
}
