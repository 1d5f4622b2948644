package clusterdns

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"strings"

	"golang.org/x/net/dns/dnsmessage"

	"github.com/ha-install/ha-install/provision/kube"
)

// Name is the absolute name that every cluster resolves.
func Name(domain string) string {
	return "kubernetes.default.svc." + strings.TrimSuffix(domain, ".") + "."
}

var (
	errNoConnection = errors.New("no connection")
	errTimeout      = errors.New("timed out")
)

// Lookup asks the server at ip for the address of an absolute name. It uses
// TCP, because SSH tunnels carry nothing else.
func Lookup(ctx context.Context, from kube.Dialer, ip, name string) error {
	conn, err := from.DialContext(ctx, "tcp", net.JoinHostPort(ip, "53"))
	if err != nil {
		return fmt.Errorf("%w: %w", errNoConnection, orTimeout(ctx, err))
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { conn.Close() })()
	answer, err := exchange(conn, name, dnsmessage.TypeA)
	if err == nil && answer.RCode == dnsmessage.RCodeSuccess && len(answer.Answers) == 0 && strings.Contains(ip, ":") { // the cluster may have only IPv6
		answer, err = exchange(conn, name, dnsmessage.TypeAAAA)
	}
	switch {
	case err != nil:
		return fmt.Errorf("no answer: %w", orTimeout(ctx, err))
	case answer.RCode != dnsmessage.RCodeSuccess:
		return fmt.Errorf("the answer for %s is %s", name, strings.TrimPrefix(answer.RCode.String(), "RCode"))
	case len(answer.Answers) == 0:
		return fmt.Errorf("the answer for %s has no address", name)
	}
	return nil
}

func orTimeout(ctx context.Context, err error) error {
	if ctx.Err() != nil {
		return errTimeout
	}
	return err
}

// exchange sends one question. Over TCP, each message follows its length.
func exchange(conn io.ReadWriter, name string, kind dnsmessage.Type) (answer dnsmessage.Message, err error) {
	asked, err := dnsmessage.NewName(name)
	if err != nil {
		return answer, err
	}
	question := dnsmessage.Message{Questions: []dnsmessage.Question{{Name: asked, Type: kind, Class: dnsmessage.ClassINET}}}
	packed, err := question.Pack()
	if err != nil {
		return answer, err
	}
	length := uint16(len(packed))
	if _, err := conn.Write(append(binary.BigEndian.AppendUint16(nil, length), packed...)); err != nil {
		return answer, err
	}
	if err := binary.Read(conn, binary.BigEndian, &length); err != nil {
		return answer, err
	}
	packed = make([]byte, length)
	if _, err := io.ReadFull(conn, packed); err != nil {
		return answer, err
	}
	err = answer.Unpack(packed)
	return answer, err
}
