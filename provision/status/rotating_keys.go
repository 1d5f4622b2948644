package status

import (
	"context"
	"errors"
	"io/fs"

	"github.com/ha-install/ha-install/provision/host"
	"github.com/ha-install/ha-install/provision/internal/keyring"
)

// rotatingKeys says of which keys a master has more than one.
type rotatingKeys struct{ secrets, tokens bool }

// keys starts the checks that fill in rotatingKeys.
func (c *hostChecks) keys(ctx context.Context, h host.Reader) {
	c.check("its keys for Secrets", func() error {
		ring, err := keyring.Secrets.Read(ctx, h)
		c.st.rotating.secrets = err == nil && !ring.Settled()
		if errors.Is(err, fs.ErrNotExist) || errors.Is(err, keyring.ErrForeign) {
			return nil
		}
		return err
	})
	c.check("its keys for service accounts", func() error {
		public, err := h.ReadFile(ctx, keyring.PublicPath)
		c.st.rotating.tokens = keyring.TokensUnsettled(public)
		if errors.Is(err, fs.ErrNotExist) {
			return nil
		}
		return err
	})
}

func (c *evaluation) rotatingKeys() {
	var all rotatingKeys
	for _, h := range c.st.Hosts {
		all = rotatingKeys{all.secrets || h.rotating.secrets, all.tokens || h.rotating.tokens}
	}
	if all.secrets {
		c.warnings = append(c.warnings, "the masters have more than one key for Secrets; run ha-install certs rotate-encryption-key --finish INVENTORY")
	}
	if all.tokens {
		c.warnings = append(c.warnings, "the key for service accounts is being replaced; when all clients have new tokens, run ha-install certs rotate-service-account-key --finish INVENTORY")
	}
}
