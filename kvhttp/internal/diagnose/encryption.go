package diagnose

import (
	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/survey"
	"github.com/hessonite/kv/kvhttp/report"
)

// checkEncryption only warns, because the hosts get their keys one by one. Their keys may differ.
func (c *reportBuilder) checkEncryption() {
	plain := c.nodes(func(id cluster.NodeID) bool { return c.Answers[id].KeyID == survey.NoKey })
	keyed := c.nodes(func(id cluster.NodeID) bool {
		key := c.Answers[id].KeyID
		return key != "" && key != survey.NoKey
	})
	if len(plain) > 0 && len(keyed) > 0 {
		c.problem(report.VerdictWatch, "not_encrypted", plain...).
			says("The data is encrypted on %s, but lies in plain text on %s.",
				c.list(hostsOf(keyed)), c.list(hostsOf(plain))).
			advises("Restart each host that lacks it with Options.EncryptionKey. After each:").
			run("status -wait healthy")
	}
}
