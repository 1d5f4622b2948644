package templates

import (
	"fmt"
	"net"
	"path"
	"strconv"
	"strings"

	"github.com/ha-install/ha-install/inventory"
)

// Paths, port and units for sending and receiving backup copies.
const (
	BackupCopyDir = "/etc/ha-install/copies" // credentials for the copy locations
	// ReceivePort is where a master receives copies, on its internal address.
	ReceivePort    = 2378
	ReceiveSocket  = "hainstall-receive.socket"
	receiveService = "hainstall-receive@.service"
)

// ScheduledCopy is a copy location as masters reach it. Its paths are on the master.
type ScheduledCopy struct {
	To     string      `json:"to"` // as the inventory has it
	Server *CopyServer `json:"server,omitempty"`
	// For S3.
	Endpoint        string `json:"endpoint,omitempty"`
	Region          string `json:"region,omitempty"`
	CredentialsFile string `json:"credentialsFile,omitempty"`
	CAFile          string `json:"caFile,omitempty"`
}

// CopyServer is an SFTP server.
type CopyServer struct {
	Address       string   `json:"address"`
	Port          int      `json:"port"`
	User          string   `json:"user"`
	IdentityFiles []string `json:"identityFiles"`
	KnownHosts    string   `json:"knownHosts"`
}

// Place parses the URL.
func (c ScheduledCopy) Place() (inventory.CopyDestination, error) {
	return inventory.BackupCopy{To: c.To}.Destination()
}

// CopyKeys holds the access details for a copy location, as resolved on the operator's machine.
type CopyKeys struct {
	// For SFTP.
	Address    string
	Port       int
	User       string
	Identities [][]byte
	KnownHosts []byte
	// For S3.
	Credentials []byte
	CA          []byte
	From        string // where the credentials were found, for a plan
	// LeftOut says why the masters send nothing there; "" if they do.
	LeftOut string
}

// ReceivesIn are the directories that masters keep each other's backups in.
func (c BackupConfig) ReceivesIn() []string {
	dirs := []string{c.Directory}
	for _, to := range c.Copies {
		if at, err := to.Place(); err == nil && at.Scheme == inventory.CopyMasters {
			dirs = append(dirs, at.Dir)
		}
	}
	return dirs
}

// KeyFiles returns the paths of the credential and trust files on a master.
func (c BackupConfig) KeyFiles() []string {
	var all []string
	for _, to := range c.Copies {
		for _, file := range []string{to.CredentialsFile, to.CAFile} {
			if file != "" {
				all = append(all, file)
			}
		}
		if to.Server != nil {
			all = append(append(all, to.Server.IdentityFiles...), to.Server.KnownHosts)
		}
	}
	return all
}

// scheduledCopies returns the locations that the masters send to, and their files. keys is
// indexed like b.Copies.
func scheduledCopies(b inventory.Backup, keys []CopyKeys) ([]ScheduledCopy, []File, error) {
	var all []ScheduledCopy
	var files []File
	for i, c := range b.Copies {
		if b.WhyNotFromMasters(c) != "" || i < len(keys) && keys[i].LeftOut != "" {
			continue
		}
		put := func(name string, secret bool, content []byte) string {
			f := File{Path: path.Join(BackupCopyDir, strconv.Itoa(i+1)+"-"+name), Mode: 0o600, Content: content, Secret: secret}
			files = append(files, f)
			return f.Path
		}
		at, err := c.Destination()
		if err != nil {
			return nil, nil, fmt.Errorf("%s: %w", c.To, err)
		}
		to := ScheduledCopy{To: c.To, Endpoint: c.Endpoint, Region: c.Region}
		if at.Scheme != inventory.CopyMasters && i >= len(keys) {
			return nil, nil, fmt.Errorf("%s: no keys", c.To)
		}
		switch at.Scheme {
		case inventory.CopySFTP:
			k := keys[i]
			to.Server = &CopyServer{Address: k.Address, Port: k.Port, User: k.User}
			for n, identity := range k.Identities {
				to.Server.IdentityFiles = append(to.Server.IdentityFiles, put(fmt.Sprintf("identity-%d", n+1), true, identity))
			}
			to.Server.KnownHosts = put("known_hosts", false, k.KnownHosts)
		case inventory.CopyS3:
			to.CredentialsFile = put("credentials", true, keys[i].Credentials)
			if len(keys[i].CA) > 0 {
				to.CAFile = put("ca.crt", false, keys[i].CA)
			}
		}
		all = append(all, to)
	}
	return all, files, nil
}

// IsCopyFile reports whether a file belongs to the copy location at index, or to
// any if index is -1.
func IsCopyFile(file string, index int) bool {
	name, ours := strings.CutPrefix(file, BackupCopyDir+"/")
	return ours && !strings.Contains(name, "/") && (index < 0 || strings.HasPrefix(name, strconv.Itoa(index+1)+"-"))
}

// receiveUnits returns the socket-activated units that receive copies. A sender
// must present a certificate from etcd's CA before anything is read.
func receiveUnits(ih inventory.Host) []File {
	listen := net.JoinHostPort(ih.IP().String(), strconv.Itoa(ReceivePort))
	return []File{
		{Path: systemdDir + ReceiveSocket, Mode: 0o644, Content: fmt.Appendf(nil, receiveSocket, listen)},
		{Path: systemdDir + receiveService, Mode: 0o644, Content: fmt.Appendf(nil, receiveServiceText, BackupProgram, BackupConfigPath)},
	}
}

// ReceiveUnits returns the paths of the receiver's unit files.
func ReceiveUnits() []string {
	return []string{systemdDir + ReceiveSocket, systemdDir + receiveService}
}

// FreeBind lets the socket start before the address exists. The trigger limit is
// off, or a flood of connections would make systemd stop the socket.
const receiveSocket = `[Unit]
Description=Takes copies of backups that other masters have made

[Socket]
ListenStream=%s
FreeBind=yes
Accept=yes
MaxConnections=16
MaxConnectionsPerSource=4
TriggerLimitIntervalSec=0

[Install]
WantedBy=sockets.target
`

const receiveServiceText = `[Unit]
Description=Takes a copy of a backup that another master has made
CollectMode=inactive-or-failed

[Service]
ExecStart=%s backup receive --config %s
StandardInput=socket
StandardOutput=journal
StandardError=journal
UMask=0077
NoNewPrivileges=yes
OOMScoreAdjust=1000
MemoryMax=50%%
Nice=10
IOSchedulingClass=idle
RuntimeMaxSec=2h
SyslogLevel=notice
LogLevelMax=notice
`
