package snapshot

import (
	"context"

	"github.com/ha-install/ha-install/provision/machine/keyring"
	"github.com/ha-install/ha-install/provision/run/session"
)

// RetiredKeys returns the former keys for Secrets that the masters have kept for older backups. It skips
// a master that cannot tell: the backup's reader finds out whether a key is missing.
func RetiredKeys(ctx context.Context, s *session.Session) (all []keyring.Key) {
	for _, ih := range s.Connected(s.Cluster.ControlPlanes()) {
		kept, _ := keyring.Retired(ctx, s.On(ih.Name))
		all = append(all, kept...)
	}
	return all
}

// withRetiredKeys adds them to an encryption configuration that ha-install wrote.
func withRetiredKeys(ctx context.Context, s *session.Session, config []byte) []byte {
	ring, foreign := keyring.ParseSecrets(config)
	if foreign != nil {
		return config
	}
	return ring.WithFormer(RetiredKeys(ctx, s)...).EncryptionConfig()
}
