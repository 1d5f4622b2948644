package alert

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/inventory/redact"
	"github.com/ha-install/ha-install/templates"
)

// sendTimeout bounds one request.
const sendTimeout = 8 * time.Second

const alertmanagerPath = "/api/v2/alerts"

// shortestToken tells a path with a token from one such as /alerts.
const shortestToken = 16

// ParseURL checks a receiver's URL, and tells package redact of it. The error does not quote it.
func ParseURL(text string) (*url.URL, error) {
	text = strings.TrimSpace(text)
	redact.Add(text)
	u, err := url.Parse(text)
	if err != nil || u.Hostname() == "" || u.Scheme != "https" && u.Scheme != "http" {
		return nil, errors.New("it holds no URL that begins with https:// or http://")
	}
	if password, has := u.User.Password(); has {
		redact.AddLogin(u.User.Username(), password)
	}
	for _, part := range append(strings.Split(u.Path, "/"), u.Path) { // a receiver's answer may quote only the token
		if len(part) >= shortestToken {
			redact.Add(part)
		}
	}
	if u.Scheme == "http" && u.User != nil {
		return nil, errors.New("its URL has a login, which http:// would send in the clear")
	}
	return u, nil
}

// Send posts a message to a receiver, or calls the heartbeat, which gets no message. Its error names the
// receiver, and never its URL.
func Send(ctx context.Context, to templates.AlertReceiver, m Message) error {
	ctx, cancel := context.WithTimeout(ctx, sendTimeout)
	defer cancel()
	if err := send(ctx, to, m); err != nil {
		return errors.New(to.Name + ": " + redact.Text(err.Error()))
	}
	return nil
}

func send(ctx context.Context, to templates.AlertReceiver, m Message) error {
	request, err := requestFor(ctx, to, m)
	if err != nil {
		return err
	}
	transport, err := transportFor(to)
	if err != nil {
		return err
	}
	defer transport.CloseIdleConnections()
	// A redirect would turn the POST into a GET, and the message would be lost with a 200.
	client := http.Client{Transport: transport, CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }}
	response, err := client.Do(request)
	if errors.Is(err, context.DeadlineExceeded) {
		return fmt.Errorf("no answer within %s", sendTimeout)
	}
	if withURL, is := errors.AsType[*url.Error](err); is {
		return withURL.Err
	}
	if err != nil {
		return err
	}
	_ = response.Body.Close() // it may repeat the secret
	if code := response.StatusCode; code/100 != 2 {
		return fmt.Errorf("the server answers %d %s", code, http.StatusText(code))
	}
	return nil
}

func requestFor(ctx context.Context, to templates.AlertReceiver, m Message) (*http.Request, error) {
	u, err := ParseURL(to.URL)
	if err != nil {
		return nil, err
	}
	if to.IsHeartbeat() {
		return http.NewRequestWithContext(ctx, http.MethodGet, u.String(), nil)
	}
	if to.Format == inventory.AlertsAlertmanager && !strings.HasSuffix(u.Path, alertmanagerPath) {
		u = u.JoinPath(alertmanagerPath)
	}
	body, err := m.Body(to.Format)
	if err != nil {
		return nil, err
	}
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, u.String(), bytes.NewReader(body))
	if err == nil {
		request.Header.Set("Content-Type", "application/json")
	}
	return request, err
}

func transportFor(to templates.AlertReceiver) (*http.Transport, error) {
	transport := &http.Transport{TLSClientConfig: &tls.Config{MinVersion: tls.VersionTLS12}, DisableKeepAlives: true}
	if to.CA != "" {
		transport.TLSClientConfig.RootCAs = x509.NewCertPool()
		if !transport.TLSClientConfig.RootCAs.AppendCertsFromPEM([]byte(to.CA)) {
			return nil, errors.New("its caFile holds no certificate")
		}
	}
	if to.Proxy != "" {
		redact.AddURLs(to.Proxy)
		proxy, err := url.Parse(to.Proxy)
		if err != nil {
			return nil, errors.New("its proxy is not a URL")
		}
		transport.Proxy = http.ProxyURL(proxy)
	}
	return transport, nil
}
