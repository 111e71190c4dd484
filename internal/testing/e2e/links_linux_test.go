package e2e

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/lockstep-ml/lockstep/internal/bench/netns"
	"github.com/lockstep-ml/lockstep/internal/testing/tier"
)

// needsNamespaces puts a test that creates network namespaces into the last tier.
func needsNamespaces(t *testing.T) {
	t.Helper()
	tier.From(t, tier.All)
	tier.Program(t, "nft", "Debian: nftables")
	probe, err := netns.New(1)
	if err != nil {
		tier.Missing(t, "needs root and network namespaces: %v", err)
	}
	if err := probe.Close(); err != nil {
		t.Fatal(err)
	}
}

// log waits until the log of a job has a line with this text, and returns the line.
func (c *chaos) log(id, text string) (found string) {
	c.t.Helper()
	c.until(fmt.Sprintf("%q in the log of %s", text, id), func() bool {
		out, _ := c.lockstep("logs", id) // there may be no leader for a moment
		for line := range strings.Lines(string(out)) {
			if strings.Contains(line, text) {
				found = strings.TrimSpace(line)
			}
		}
		return found != ""
	})
	return found
}

// TestLossyWorkerLeaves checks that a job continues without a worker that loses a fifth of its
// packets, because it is faster then.
func TestLossyWorkerLeaves(t *testing.T) {
	needsNamespaces(t)
	c := newChaos(t)
	id := c.submit("steps=1000000", "workers.prefer=8")
	c.log(id, "w1 w2 w3 w4")
	c.lossy("w2", time.Hour)
	c.log(id, "the network of w2 slows the job")
	out, err := c.lockstep("logs", id)
	t.Logf("%s %v", out, err)
}

// TestRingFollowsLinks checks that workers in two places take the order in which the link between
// the places carries least. Workers only look for one while they mostly wait for the network, so it
// needs a machine on which nothing else runs.
func TestRingFollowsLinks(t *testing.T) {
	needsNamespaces(t)
	c := newChaos(t)
	bridge := c.network.Switch.Namespace
	c.ip("-n", bridge, "link", "add", "far", "type", "bridge")
	c.ip("-n", bridge, "link", "add", "up0", "type", "veth", "peer", "name", "up1")
	for end, place := range map[string]string{"up0": netns.Bridge, "up1": "far"} {
		c.ip("-n", bridge, "link", "set", end, "master", place, "up")
		c.ip("netns", "exec", bridge, "tc", "qdisc", "add", "dev", end, "root", "tbf", "rate", "20mbit", "burst", "64k", "latency", "50ms")
	}
	c.ip("-n", bridge, "link", "set", "far", "up")
	for _, w := range []string{"w3", "w4"} {
		c.ip("-n", bridge, "link", "set", c.host(w).Port, "master", "far")
	}
	id := c.submit("steps=1000000", "workers.prefer=8")
	t.Logf("%s (%v records per second)", c.log(id, "w1 w3 w2 w4: the workers change places"), c.job(id).Speed)
}
