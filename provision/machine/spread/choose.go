package spread

import (
	"cmp"
	"slices"

	"github.com/ha-install/ha-install/provision/remote/host"
)

const (
	// receiversAtOnce is how many hosts one host serves at a time. Each of them then serves others.
	receiversAtOnce = 3
	// patience is how many senders may fail before a host, or a run in which none has
	// succeeded, stops trying. One is too few: it may be the only host with a firewall.
	patience = 2
)

// move is what a host does next. With a sender it fetches the files, and without one it gets them
// from the operator. Without files it waits.
type move struct {
	from  *peer
	files []host.File
}

// choose decides how a host gets some of the files that it still lacks.
func choose(peers []*peer, to *peer, files []host.File) move {
	if onItsOwn(peers, to) {
		return move{files: files}
	}
	senders := slices.DeleteFunc(slices.Clone(peers), func(p *peer) bool { return p == to || p.broken || to.failedWith[p] })
	nowhere := those(files, func(f host.File) bool {
		return !slices.ContainsFunc(senders, func(p *peer) bool { return p.has[f.Sum] != "" || p.coming[f.Sum] })
	})
	if len(nowhere) > 0 {
		return move{files: nowhere}
	}
	// A host that runs etcd sends only what no other host has.
	elsewhere := map[string]bool{}
	for _, f := range files {
		elsewhere[f.Sum] = slices.ContainsFunc(senders, func(p *peer) bool { return !p.runsEtcd && p.has[f.Sum] != "" })
	}
	var best move
	for _, p := range senders {
		if p.sending >= receiversAtOnce || p.runsEtcd && p.sending > 0 {
			continue
		}
		m := move{p, those(files, func(f host.File) bool { return p.has[f.Sum] != "" && (!p.runsEtcd || !elsewhere[f.Sum]) })}
		if len(m.files) > 0 && (best.from == nil || cmp.Or(cmp.Compare(size(m.files), size(best.files)), best.from.sending-p.sending) > 0) {
			best = m
		}
	}
	return best
}

// onItsOwn reports whether a host gets everything from the operator, without waiting for others.
func onItsOwn(peers []*peer, to *peer) bool {
	failed, succeeded := 0, false
	for _, p := range peers {
		succeeded = succeeded || p.succeeded
		if p.failed {
			failed++
		}
	}
	return to.cannotFetch || len(to.failedWith) >= patience || failed >= patience && !succeeded
}

func those(files []host.File, keep func(host.File) bool) []host.File {
	return slices.DeleteFunc(slices.Clone(files), func(f host.File) bool { return !keep(f) })
}

func size(files []host.File) (bytes int64) {
	for _, f := range files {
		bytes += f.Size
	}
	return bytes
}
