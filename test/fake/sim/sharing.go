package sim

import (
	"fmt"
	"io/fs"
	"strconv"
)

// Files that a test puts on a host to disturb the software that it serves.
const (
	BlocksSoftware  = "/sim/blocks-software"  // a firewall drops the connections to it
	DamagesSoftware = "/sim/damages-software" // the bytes change on their way
)

// sharedDir holds a server's archives. The simulator keeps a link as a file with its target's path.
const sharedDir = "/var/lib/ha-install/shared"

// serverName identifies the lock and the boot that a server would belong to. It is "" without a lock.
func (h *Host) serverName() string {
	if h.holder == nil {
		return ""
	}
	return fmt.Sprint(h.holder.who.Operation, " ", h.Epoch, " ", h.boots)
}

func (h *Host) serves() bool {
	return !h.off && h.serverName() != "" && string(h.Files[sharedDir+"/server"].Content) == h.serverName()
}

// endServer does what the server's unit does when the lock is freed, or what the next boot does.
func (h *Host) endServer() {
	if _, there := h.Files[sharedDir+"/server"]; there {
		h.remove(sharedDir)
	}
}

// Offer imitates offer.sh, but for its key.
func (h *Host) Offer(args []string) ([]byte, error) {
	if !h.serves() {
		h.remove(sharedDir)
		if h.serverName() == "" {
			return nil, h.failure(args[:1], 1, "cannot listen")
		}
		h.Put(sharedDir+"/server", 0o600, h.serverName())
	}
	for files := args[7:]; len(files) > 0; files = files[2:] {
		if _, there := h.Files[files[1]]; !there {
			return nil, h.failure(args[:1], 1, files[1]+" is gone")
		}
		h.Put(sharedDir+"/links/"+files[0], 0o600, files[1])
	}
	return fmt.Appendln(nil, 30<<20-h.Filled), nil
}

// Fetch imitates fetch.sh, but for its key.
func (h *Host) Fetch(args []string) (changed []byte, err error) {
	var from *Host
	for _, other := range h.w.hosts {
		if _, blocks := other.Files[BlocksSoftware]; other.address == args[0] && other.serves() && !other.Down && !blocks {
			from = other
		}
	}
	for files := args[5:]; len(files) > 0; files = files[4:] {
		path, sum := files[0], files[1]
		mode, _ := strconv.ParseUint(files[3], 8, 32)
		if have, there := h.Files[path]; there && have.sum() == sum && have.Mode == fs.FileMode(mode) {
			continue
		}
		if from == nil {
			return nil, h.failure(args[:1], 41, "no answer")
		}
		sent, offered := from.Files[string(from.Files[sharedDir+"/links/"+sum].Content)]
		if !offered {
			return nil, h.failure(args[:1], 42, "it did not accept the request")
		}
		if _, damages := from.Files[DamagesSoftware]; damages || sent.sum() != sum {
			return nil, h.failure(args[:1], 43, path+" arrived with a wrong checksum")
		}
		h.Files[path] = File{fs.FileMode(mode), sent.Content}
		changed = fmt.Appendln(changed, path)
	}
	return changed, nil
}

// Withdraw imitates withdraw.sh.
func (h *Host) Withdraw(args []string) ([]byte, error) {
	h.remove(args[0])
	return nil, nil
}

// FromFile imitates from_file.sh.
func (h *Host) FromFile(args []string) ([]byte, error) {
	f, there := h.Files[args[0]]
	if !there {
		return nil, h.failure(args[:1], 44, "")
	}
	return h.run(args[1:], f.Content)
}

// Shares reports whether the host has a server of software, or its files.
func (h *Host) Shares() bool { return len(h.under(sharedDir)) > 0 }
