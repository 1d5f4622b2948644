package state

import (
	"github.com/ha-install/ha-install/provision/kube/pki"
	"github.com/ha-install/ha-install/provision/machine/layout"
	"github.com/ha-install/ha-install/provision/run/applied"
)

const (
	owedDir     = layout.StateDir + "/owed"
	copyAnother = "copy that file from another master"
)

// The masters' records of unfinished work.
var (
	// RestoreRecord is on every master being restored. DropSuperseded sorts out the notes that no longer count.
	RestoreRecord = Record[RestoreNote]{
		Path: layout.StateDir + "/restore.json", decode: strictJSON[RestoreNote],
		outranks: func(a, b *RestoreNote) bool { return a.Began.After(b.Began) },
	}
	// RotationRecord holds the new CAs while they replace the old ones. The markers tell which copies no longer count.
	RotationRecord = Record[pki.Rotation]{
		Path: owedDir + "/ca-rotation.json", secret: true, decode: pki.DecodeRotation, repair: copyAnother,
		encode:   func(r pki.Rotation) ([]byte, error) { return r.Encode() },
		outranks: func(_, b *pki.Rotation) bool { return !b.Finishing },
	}
	// EndpointRecord holds the old and the new endpoint while both work.
	EndpointRecord = Record[EndpointChange]{
		Path: owedDir + "/endpoint.json", decode: decodeEndpointChange, repair: copyAnother,
		outranks: func(a, b *EndpointChange) bool { return a.progress() > b.progress() },
	}
	// RebootRecord tells the next run which hosts have had their turn. If a copy is a turn behind, the boot IDs show it.
	RebootRecord = Record[Reboot]{
		Path: owedDir + "/reboot.json", decode: decodeReboot,
		repair: "delete that file on the masters, then name the hosts that still need their reboot",
	}
	// MaintenanceRecord stays when its list is empty, so that its serial outranks a master that was away.
	MaintenanceRecord = Record[Maintenance]{
		Path: owedDir + "/maintenance.json", decode: decodeMaintenance,
		outranks: func(a, b *Maintenance) bool { return a.Serial > b.Serial },
	}
	// ShutdownRecord is there from a shutdown until its start. A damaged copy counts as the oldest.
	ShutdownRecord = Record[Shutdown]{Path: owedDir + "/shutdown.json", decode: lenientJSON[Shutdown], outranks: (*Shutdown).After}
	// StartRecord has the last shutdown that was started. It outranks ShutdownRecord on a master that was away at
	// that start. Earlier releases take any ShutdownRecord for a shutdown, so that cannot say so itself.
	StartRecord = Record[Shutdown]{Path: owedDir + "/started.json", decode: lenientJSON[Shutdown], outranks: (*Shutdown).After}
	// AddressRecord is there while hosts change their addresses. All copies count, so the others stand in for a damaged one.
	AddressRecord = Record[AddressChange]{Path: owedDir + "/addresses.json", decode: lenientJSON[AddressChange]}
)

// AppliedRecord holds the inventory that was last applied.
var AppliedRecord = Record[applied.Record]{
	Path:     applied.File,
	decode:   func(content []byte) (*applied.Record, error) { return applied.Decode(content), nil },
	outranks: func(a, b *applied.Record) bool { return a.Serial > b.Serial },
}
