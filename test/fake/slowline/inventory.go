package slowline

import (
	"cmp"
	"crypto/ed25519"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"golang.org/x/crypto/ssh"
	"golang.org/x/crypto/ssh/knownhosts"
	"sigs.k8s.io/yaml"
)

// object is a mapping of an inventory. It is untyped, so that what a test wrote stays as it is.
type object = map[string]any

// Reroute makes the SSH of an inventory file cross the line, for a program that runs with
// Environ(home). It writes home's ssh configuration, so the hosts keep their addresses, and the
// inventory describes the same cluster as before. It pins their keys from spec.ssh.knownHosts.
// With spec.ssh.bastion only the bastion is rerouted, because the hosts are near it.
func (l *Line) Reroute(path, home string) error {
	data, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	var doc object
	if err := yaml.Unmarshal(data, &doc); err != nil {
		return fmt.Errorf("%s: %w", path, err)
	}
	config, err := l.reroute(child(doc, "spec"))
	if err != nil {
		return fmt.Errorf("%s: %w", path, err)
	}
	if err := os.MkdirAll(filepath.Join(home, ".ssh"), 0o700); err != nil {
		return err
	}
	if err := os.WriteFile(filepath.Join(home, ".ssh", "config"), []byte(config), 0o600); err != nil {
		return err
	}
	if data, err = yaml.Marshal(doc); err != nil {
		return err
	}
	return os.WriteFile(path, data, 0o644)
}

// Environ is this process's environment with another home directory, and the same cache.
func Environ(home string) []string {
	cache, _ := os.UserCacheDir()
	return append(os.Environ(), "HOME="+home, "XDG_CACHE_HOME="+cache)
}

// reroute edits an inventory's spec, and returns the ssh configuration for it.
func (l *Line) reroute(spec object) (config string, err error) {
	common := child(spec, "ssh")
	var files []string
	for _, file := range list(common, "knownHosts") {
		files = append(files, fmt.Sprint(file))
	}
	known, err := knownhosts.New(files...)
	if err != nil {
		return "", err
	}
	if bastion, ok := common["bastion"].(object); ok {
		bastion["address"], err = l.move(fmt.Sprint(bastion["address"]), bastion, 22, known)
		return "", err
	}
	port, _ := common["port"].(float64)
	for _, entry := range list(spec, "hosts") {
		host, ok := entry.(object)
		if !ok {
			return "", fmt.Errorf("%v is not a host", entry)
		}
		near, err := l.move(fmt.Sprint(host["address"]), child(host, "ssh"), cmp.Or(port, 22), known)
		if err != nil {
			return "", err
		}
		config += fmt.Sprintf("Host %s\n  HostName %s\n", host["address"], near)
	}
	return config, nil
}

// move returns the near end of a machine, and sets its port and its keys in login.
func (l *Line) move(address string, login object, defaultPort float64, known ssh.HostKeyCallback) (string, error) {
	given, _ := login["port"].(float64)
	port := strconv.Itoa(int(cmp.Or(given, defaultPort)))
	near, err := l.nearEnd(address, port)
	if err != nil {
		return "", err
	}
	login["port"] = near.Port()
	if keys := keysOf(known, net.JoinHostPort(address, port)); login["hostKeys"] == nil && len(keys) > 0 {
		login["hostKeys"] = keys
	}
	return near.Addr().String(), nil
}

// nearEnd forwards a.b.c.d:port from 127.b.c.d:port. It keeps the port if that is free, because
// the program also expects sshd at that port when one host probes another.
func (l *Line) nearEnd(address, port string) (near netip.AddrPort, err error) {
	target := net.JoinHostPort(address, port)
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.moved[target] == "" {
		loopback := "127.0.0.1"
		if ip := net.ParseIP(address).To4(); ip != nil {
			loopback = net.IPv4(127, ip[1], ip[2], ip[3]).String()
		}
		if l.moved[target], err = l.forward(loopback+":"+port, target); err != nil {
			l.moved[target], err = l.forward(loopback+":0", target)
		}
		if err != nil {
			return near, err
		}
	}
	return netip.ParseAddrPort(l.moved[target])
}

// keysOf returns the keys on record for an address. The library lists them only in its error.
func keysOf(known ssh.HostKeyCallback, address string) []string {
	nobody, err := ssh.NewPublicKey(make(ed25519.PublicKey, ed25519.PublicKeySize))
	var others *knownhosts.KeyError
	if err != nil || !errors.As(known(address, &net.TCPAddr{}, nobody), &others) {
		return nil
	}
	var keys []string
	for _, want := range others.Want {
		keys = append(keys, strings.TrimSpace(string(ssh.MarshalAuthorizedKey(want.Key))))
	}
	return keys
}

// child returns the mapping at key, and adds it if there is none.
func child(parent object, key string) object {
	found, ok := parent[key].(object)
	if !ok {
		found = object{}
		parent[key] = found
	}
	return found
}

func list(parent object, key string) []any {
	found, _ := parent[key].([]any)
	return found
}
