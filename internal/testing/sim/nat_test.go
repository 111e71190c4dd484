package sim

import (
	"context"
	"io"
	"net/http"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/lockstep-ml/lockstep/internal/testing/tier"
)

// natJob has steps of about a second on as many workers as lanes.
func natJob(lanes, steps int, settings ...string) longJob {
	return longJob{lanes: lanes, steps: steps, lane: time.Second, settings: settings}
}

// unreachable returns the workers that the leader cannot reach, and the reasons.
func (r *trial) unreachable() (ids []string, reasons string) {
	nodes, err := r.client.Nodes(context.Background())
	if err != nil {
		r.t.Fatal(err)
	}
	for _, w := range nodes.Workers {
		if w.Unreachable != "" {
			ids, reasons = append(ids, w.Id), reasons+w.Unreachable+"\n"
		}
	}
	return ids, reasons
}

// relayed returns the bytes that a coordinator has relayed, according to its metrics.
func (c *cluster) relayed(coordinator string) float64 {
	port := c.net.Port("10.0.3.2")
	defer port.Close()
	prometheus := http.Client{Transport: &http.Transport{DialContext: port.DialContext, DisableKeepAlives: true}}
	response, err := prometheus.Get("http://" + c.machines[coordinator].address + "/metrics")
	if err != nil {
		c.t.Fatal(err)
	}
	defer response.Body.Close()
	text, err := io.ReadAll(response.Body)
	found := regexp.MustCompile(`\nlockstep_relay_bytes_total (\S+)`).FindSubmatch(text)
	if found == nil {
		c.t.Fatalf("no metric of the relay in %q: %v", text, err)
	}
	bytes, _ := strconv.ParseFloat(string(found[1]), 64) // Prometheus writes numbers
	return bytes
}

// Each layout trains at once, in one generation, and the coordinator relays only where it must.
func TestUnreachableWorkersTrain(t *testing.T) {
	t.Parallel()
	for name, c := range tier.SampleKeys(t, tier.CI, 2, map[string]struct {
		site
		unreachable []string
		reason      string
		relays      bool
	}{
		"one": {site{workers: 3, nat: []string{"w3"}}, []string{"w3"}, "could be opened within 1s", false},
		"all": {site{workers: 4, nat: []string{"w1", "w2", "w3", "w4"}}, []string{"w1", "w2", "w3", "w4"}, "no connection", true},
		"the address of another worker": {site{workers: 3, nat: []string{"w2", "w3"}, equip: func(m *machine) { m.advertise = "10.0.2.1:7400" }},
			[]string{"w2", "w3"}, "another worker, w1,", true},
		"loopback": {site{workers: 2, equip: func(m *machine) { m.advertise = "127.0.0.1:7500" }}, []string{"w1", "w2"}, "loopback", true},
	}) {
		t.Run(name, func(t *testing.T) {
			natJob(c.workers, 4, "workers.min="+strconv.Itoa(c.workers)).run(t, c.site, func(r *trial) {
				if ids, reasons := r.unreachable(); !slices.Equal(ids, c.unreachable) || !strings.Contains(reasons, c.reason) {
					r.t.Errorf("unreachable are %v, want %v with %q:\n%s", ids, c.unreachable, c.reason, reasons)
				}
				r.reaches(1, 8*time.Second)
				if _, err := r.client.Trace(context.Background(), r.id, c.unreachable[0]); err != nil {
					r.t.Errorf("the leader cannot call %s: %v", c.unreachable[0], err)
				}
				r.succeeds(10 * time.Second)
				r.costs(1, 0)
				if bytes := r.relayed("c1"); (bytes > 0) != c.relays {
					r.t.Errorf("%v bytes were relayed", bytes)
				}
			})
		})
	}
}

// The ring puts reachable workers between the others, so its links need no relay.
func TestRingAvoidsTheRelay(t *testing.T) {
	t.Parallel()
	natJob(4, 2, "workers.min=4").run(t, site{workers: 4, nat: []string{"w1", "w2"}}, func(r *trial) {
		r.reaches(1, 10*time.Second)
		if got := strings.Join(r.members(), " "); got != "w3 w1 w4 w2" {
			r.t.Errorf("the ring is %s", got)
		}
		r.succeeds(20 * time.Second)
	})
}

// The leader reaches a worker that another one cannot reach.
func TestWrongVerdicts(t *testing.T) {
	t.Parallel()
	for name, c := range tier.SampleKeys(t, tier.CI, 3, map[string]struct {
		nat   []string
		fault func(*cluster)
	}{
		"a firewall comes up":      {nil, func(c *cluster) { c.net.Firewall(c.machines["w2"].host(), true) }},
		"in the leader's own site": {[]string{"w2"}, func(c *cluster) { c.part(fault{who: "w1", whom: "w2"}) }},
		"two firewalls come up": {nil, func(c *cluster) {
			c.net.Firewall(c.machines["w1"].host(), true)
			c.net.Firewall(c.machines["w2"].host(), true)
		}},
	}) {
		t.Run(name, func(t *testing.T) {
			j, dir := natJob(2, 2, "workers.min=2"), folder(t)
			observe(t, site{workers: 2, nat: c.nat}, j.request(t, dir), time.Second, func(r *trial) {
				want := r.succeeds(time.Minute)
				c.fault(r.cluster)
				r.id = r.submit(j.request(r.t, dir))
				if got := r.succeeds(40 * time.Second); got != want {
					r.t.Errorf("weights %s, want %s", got, want)
				}
				r.costs(2, 0)
			})
		})
	}
}

func TestOpenedPortIsNoticed(t *testing.T) {
	t.Parallel()
	natJob(1, 1).run(t, site{workers: 1, nat: []string{"w1"}}, func(r *trial) {
		r.net.Firewall(r.machines["w1"].host(), false)
		r.within(20*time.Second, "w1 to be reachable", func() bool { ids, _ := r.unreachable(); return ids == nil })
		r.succeeds(time.Minute)
	})
}

// A newcomer behind NAT copies the state through the relay.
func TestRelayedWorkerDiesAndReturns(t *testing.T) {
	tier.From(t, tier.CI)
	t.Parallel()
	j := natJob(3, 20, "workers.min=2")
	j.state = 1 << 20
	j.run(t, site{workers: 3, nat: []string{"w1", "w2", "w3"}}, func(r *trial) {
		r.reaches(2, 15*time.Second)
		r.loseDisk(fault{who: "w2"})
		r.reaches(r.step()+2, 10*time.Second)
		r.restart(fault{who: "w2"})
		r.within(30*time.Second, "w2 to return", func() bool { return slices.Contains(r.members(), "w2") })
		r.succeeds(2 * time.Minute)
		r.costs(3, 1)
	})
}

// The loss of the coordinator that relays costs one generation, and no worker is suspected.
func TestRelayIsLost(t *testing.T) {
	tier.From(t, tier.CI)
	t.Parallel()
	// The workers notice a killed relay at once, so their pause depends on the election. Its duration is random, and it
	// sometimes needs several rounds. The limit therefore counts from its end.
	killAndAwaitElection := func(r *trial, f fault) {
		r.kill(f)
		if r.leaderID() == f.who {
			r.t.Fatalf("%s still leads", f.who)
		}
	}
	for name, c := range map[string]struct {
		lose  func(*trial, fault)
		pause time.Duration
	}{
		"killed":       {killAndAwaitElection, 9 * time.Second},
		"switched off": {(*trial).switchOff, 35 * time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			natJob(4, 8).run(t, site{coordinators: 3, workers: 4, nat: []string{"w1", "w2", "w3", "w4"}}, func(r *trial) {
				r.reaches(2, 15*time.Second)
				c.lose(r, fault{who: r.leaderID()})
				r.reaches(r.step()+2, c.pause)
				if len(r.members()) != 4 {
					r.t.Errorf("the job continues with %v", r.members())
				}
				r.succeeds(time.Minute)
				r.costs(2, 1)
			})
		})
	}
}

// The loss of the relay delays the probes of the workers' links, but no worker may be removed for a slow network. The
// ring has just grown, so that there are few earlier probes. With a long TTL, the workers also report delayed probes
// before they notice that the leader is lost.
func TestLostRelayIsNotASlowLink(t *testing.T) {
	tier.From(t, tier.CI)
	t.Parallel()
	for name, c := range map[string]struct{ delay, ttl time.Duration }{
		"during the first steps": {delay: 3500 * time.Millisecond},
		"a little later":         {delay: 6 * time.Second},
		"with a long TTL":        {delay: 12 * time.Second, ttl: time.Minute},
	} {
		t.Run(name, func(t *testing.T) {
			natJob(4, 8, "workers.min=3").run(t, site{coordinators: 3, workers: 3, nat: []string{"w1", "w2", "w3", "w4"}, ttl: c.ttl}, func(r *trial) {
				r.addWorkers(1)
				r.within(time.Minute, "w4 to join", func() bool { return len(r.members()) == 4 })
				r.wait(c.delay)
				r.switchOff(fault{who: r.leaderID()})

				r.succeeds(5 * time.Minute)
				if strings.Contains(r.events(), "training continues without") {
					r.t.Error("a healthy worker was removed")
				}
				r.costs(3, 1)
			})
		})
	}
}
