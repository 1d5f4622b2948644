package status

// addons are only warnings: a sick tenant must not keep anybody from repairing or upgrading the cluster.
func (c *evaluation) addons() {
	for _, a := range c.st.Addons {
		if a.Trouble != "" {
			c.warn("addon %s: %s", a.Name, a.Trouble)
		}
	}
}
