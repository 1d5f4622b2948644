package ferry

import (
	"context"
	"encoding/base64"
	"encoding/hex"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/ha-install/ha-install/provision/backup"
	"github.com/ha-install/ha-install/provision/etcd/diskspace"
	"github.com/ha-install/ha-install/provision/etcd/quorum"
	"github.com/ha-install/ha-install/provision/machine/layout"
	"github.com/ha-install/ha-install/provision/remote/host"
	"github.com/ha-install/ha-install/templates/timing"
)

// surveyTimeout ends the question to a master whose disk hangs.
const surveyTimeout = 30 * time.Second

// Disk is what a master has, and can do with snapshots.
type Disk struct {
	Free, Total int64 // bytes, where ha-install keeps its state
	Tools       []string
	Paths       []string          // the snapshots of a restore, and the stores' directories, drafts included
	Files       map[string][]byte // the stores' manifests and marks, by path
	Sizes       map[string]int64  // of their snapshots and keys, by path

	kubeletConfig []byte
}

// Survey reads a master's disk, and those stores of backups on it.
func Survey(ctx context.Context, h host.Reader, stores ...string) (Disk, error) {
	ctx, cancel := timing.WithTimeout(ctx, surveyTimeout, timing.SurveyTrips)
	defer cancel()
	out, err := h.Query(ctx, append([]string{"sh", "-c", surveyScript, "snapshot-survey", layout.RestoreDir}, stores...)...)
	if err != nil {
		return Disk{}, explain(err)
	}
	d := Disk{Files: map[string][]byte{}, Sizes: map[string]int64{}}
	for line := range strings.Lines(string(out)) {
		switch key, value, _ := strings.Cut(strings.TrimSuffix(line, "\n"), " "); key {
		case "space":
			_, err = fmt.Sscan(value, &d.Free, &d.Total)
			d.Free, d.Total = d.Free<<10, d.Total<<10
		case "kubelet":
			d.kubeletConfig, err = base64.StdEncoding.DecodeString(value)
		case "tool":
			d.Tools = append(d.Tools, value)
		case "path":
			d.Paths = append(d.Paths, value)
		case "size":
			size, name, _ := strings.Cut(value, " ")
			d.Sizes[name], err = strconv.ParseInt(size, 10, 64)
		case "file":
			content, name, _ := strings.Cut(value, " ")
			d.Files[name], err = base64.StdEncoding.DecodeString(content)
		}
		if err != nil {
			return Disk{}, fmt.Errorf("%s: reading its backups: %.80q: %w", h.Name(), line, err)
		}
	}
	return d, nil
}

// Fits reports whether a file leaves that many bytes free, and does not make the kubelet begin to evict pods.
func (d Disk) Fits(size, reserve int64) bool {
	threshold := diskspace.Eviction(d.Total, d.kubeletConfig)
	evicts := d.Free >= threshold && d.Free-size < threshold
	return d.Free-size >= reserve && !evicts
}

// Inspection is what a master has found in a snapshot file.
type Inspection struct {
	backup.Reading
	Sum string // SHA-256 of the whole file
	// Records has the keys of the Nodes, of kubeadm's ConfigMap and of a trial's policy, with empty values. It also has up
	// to a megabyte of Secrets, and at least one for each encryption key.
	Records map[string][]byte
}

// Inspect reads a snapshot of about that size on its host. It needs perl. Without records, it leaves Inspection.Records empty.
func Inspect(ctx context.Context, h host.Reader, file string, size int64, records bool) (Inspection, error) {
	wanted := "summary"
	if records {
		wanted = "records"
	}
	var out []byte
	work := Work{What: h.Name() + " verifies the backup", Files: file, Bytes: size}
	err := work.Follow(ctx, h, func(ctx context.Context) (err error) {
		out, err = h.Query(ctx, "sh", "-c", inspectScript, "snapshot-inspect", file, wanted)
		return explain(err)
	})
	if err != nil {
		return Inspection{}, err
	}
	found := Inspection{Records: map[string][]byte{}}
	for line := range strings.Lines(string(out)) {
		key, value, _ := strings.Cut(strings.TrimSuffix(line, "\n"), " ")
		if err := found.add(key, value); err != nil {
			return Inspection{}, fmt.Errorf("%s: reading %s: its %s: %w", h.Name(), file, key, err)
		}
	}
	slices.Sort(found.Contents.Members)
	return found, nil
}

func (i *Inspection) add(key, value string) (err error) {
	c := &i.Contents
	numbers := map[string]*int64{"size": &i.Bytes, "revision": &c.Revision, "records": &c.Records, "keys": &c.Keys, "compacted": &c.Compacted}
	texts := map[string]*string{"file": &i.Sum, "database": &i.SHA256, "trailer": &i.Trailer, "damage": &i.Damage}
	switch {
	case numbers[key] != nil:
		*numbers[key], err = strconv.ParseInt(value, 10, 64)
	case texts[key] != nil:
		*texts[key] = value
	case key == "member":
		var id quorum.MemberID
		err = id.UnmarshalText([]byte(value))
		c.Members = append(c.Members, id)
	case key == "trial":
		c.Trial = true
	case key == "encrypted":
		c.EncryptedWith = append(c.EncryptedWith, value)
	case key == "record":
		name, stored, _ := strings.Cut(value, " ")
		plain, err := hex.DecodeString(name)
		if err != nil {
			return err
		}
		i.Records[string(plain)], err = hex.AppendDecode([]byte{}, []byte(stored))
		return err
	}
	return err
}
