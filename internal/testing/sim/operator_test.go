package sim

import (
	"cmp"
	"context"
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/zap"
	"go.uber.org/zap/zaptest"

	"github.com/lockstep-ml/lockstep/internal/connection/home"
	"github.com/lockstep-ml/lockstep/internal/testing/disktest"
	"github.com/lockstep-ml/lockstep/internal/testing/simnet"
	"github.com/lockstep-ml/lockstep/internal/testing/tier"
	"github.com/lockstep-ml/lockstep/internal/transport/join"
	"github.com/lockstep-ml/lockstep/internal/transport/secure"
	"github.com/lockstep-ml/lockstep/pkg/coordinator"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

var operatorSeeds = flag.Uint64("operators", 0, "number of seeds for TestOperator; 0 leaves it to the tier")

// TestOperator takes a cluster through an operator's actions, in an order that a seed draws.
func TestOperator(t *testing.T) {
	if *operatorSeeds == 0 && *only == 0 {
		tier.From(t, tier.CI)
	}
	first, last := *part, cmp.Or(*operatorSeeds, tier.Pick[uint64](1, 20))
	if *only > 0 {
		first, last = *only, *only
	}
	for seed := first; seed <= last; seed += *parts {
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
			t.Logf("go test ./internal/testing/sim -run 'TestOperator$' -seed %d", seed)
			operate(t, seed, 1+2*int(seed%2), (*operator).drawActions)
		})
	}
}

// TestOperatorSequences has the shortest forms of what seeds have found, and what they seldom draw.
func TestOperatorSequences(t *testing.T) {
	tier.From(t, tier.CI)
	for name, plan := range map[string]func(*operator) []func(){
		"a lone coordinator moves, and the group grows": func(o *operator) []func() { return []func(){o.train, o.move, o.grow} },
		"one of two is lost":                            func(o *operator) []func() { return []func(){o.train, o.replaceDisk} },
		"the coordinator with the only intact copy leaves": func(o *operator) []func() {
			return []func(){o.train, o.grow, func() {
				disktest.Corrupt(o.t, o.dataDir(o.group[1]))
				o.removeServer(o.group[0])
			}}
		},
		"a coordinator behind a slow link is removed": func(o *operator) []func() {
			return []func(){o.grow, o.grow, func() {
				o.slow(fault{who: o.group[0].id, whom: o.group[2].id})
				o.removeServer(o.group[2])
			}}
		},
		"the leader is lost right after adding a third, while the second lags": func(o *operator) []func() {
			return []func(){o.grow, func() {
				o.slow(fault{who: o.group[0].id, whom: o.group[1].id})
				o.grow()
				o.isolate(fault{who: o.group[0].id})
				o.loseServer(o.group[0], func() {})
			}}
		},
	} {
		t.Run(name, func(t *testing.T) { operate(t, 1, 1, plan) })
	}
}

// drawActions returns every action once, and half as many more, after those that give the cluster something to lose.
func (o *operator) drawActions() []func() {
	actions := []func(){o.train, o.revoke, o.backUp, o.restore, o.restoreModels, o.grow, o.outgrow, o.shrink, o.replaceDisk, o.move, o.rename, o.damageFile}
	for range len(actions) / 2 {
		actions = append(actions, draw(o.dice, actions))
	}
	o.dice.Shuffle(len(actions), func(i, j int) { actions[i], actions[j] = actions[j], actions[i] })
	return append([]func(){o.train, o.train, o.revoke, o.backUp}, actions...)
}

// operator has a cluster with TLS and one worker, and knows what the manual promises about it.
type operator struct {
	*lab
	dice   *rand.Rand
	group  []*server // the coordinators, oldest first
	serial int       // for names and addresses that were never used

	member           *join.Identity // a user who must always get in
	revoked          []*join.Identity
	stored           map[string]storedModel // by job
	copies           map[string][]*server   // hash of a file -> the coordinators that must have it; none if it may be lost
	saved            map[string]storedModel // what the backup must have
	savedRevocations int
}

// server is the machine of a coordinator. Its disk is a home, as for lockstep up.
type server struct {
	*machine
	hostName string
	peers    map[string]string // as at its first start
	joins    bool
}

// operate starts a cluster, and checks it after each action of a plan.
func operate(t *testing.T, seed uint64, coordinators int, plan func(*operator) []func()) {
	dir := folder(t)
	writeData(t, dir)
	synctest.Test(t, func(t *testing.T) { operateIn(t, dir, seed, coordinators, plan) })
}

func operateIn(t *testing.T, dir string, seed uint64, coordinators int, plan func(*operator) []func()) {
	c := &cluster{site: site{authority: filepath.Join(dir, "authority")}, t: t, dir: dir, net: simnet.New(time.Millisecond), log: zap.NewNop(), machines: map[string]*machine{}}
	if *only > 0 {
		c.log = zaptest.NewLogger(t)
	}
	o := &operator{lab: &lab{cluster: c}, dice: rand.New(rand.NewPCG(seed, 1)), stored: map[string]storedModel{}, copies: map[string][]*server{}}
	o.must(secure.GenerateCA(o.authority, time.Now()))
	admin, err := join.Issue(filepath.Join(dir, "admin"), o.authority, secure.Subject{Name: "admin", Role: secure.Admin}, nil, time.Now())
	o.must(err)
	o.admin = &user{identity: admin}
	o.bootstrap(coordinators, nil)
	defer o.switchOffAll()
	o.member = o.admit(&pb.CreateTokenRequest{Role: "submit", User: "ana"}, "ana", filepath.Join(dir, "ana"))
	o.admit(&pb.CreateTokenRequest{Role: "worker"}, "w1", o.add("w1", "10.0.2.1").identityDir())
	for _, act := range plan(o) {
		act()
		o.checkDownloads()
		if o.checkAccess(); t.Failed() {
			return
		}
	}
}

func draw[T any](dice *rand.Rand, from []T) T { return from[dice.IntN(len(from))] }

func (o *operator) coin() bool { return o.dice.IntN(2) == 0 }

// ctx bounds one command.
func (o *operator) ctx() context.Context {
	ctx, cancel := context.WithTimeout(o.t.Context(), patience)
	o.t.Cleanup(cancel)
	return ctx
}

func (o *operator) newHost() string {
	o.serial++
	return fmt.Sprint("10.0.1.", o.serial)
}

// newServer returns a machine with an empty disk, at this host or else a new one.
func (o *operator) newServer(host string) *server {
	host = cmp.Or(host, o.newHost())
	return &server{machine: o.add(fmt.Sprint("c", o.serial), host), hostName: fmt.Sprint("lab", o.serial)}
}

// dataDir finds the data of a coordinator as lockstep up does: by the host name, or else by the address.
func (o *operator) dataDir(s *server) string {
	h := home.Home{Dir: s.disk, Machine: s.hostName}
	o.must(h.Reclaim(home.Cluster, func(dir string) bool {
		id, _ := join.Load(join.NodeDir(filepath.Join(dir, s.id)))
		return id != nil && slices.Contains(id.Record().Coordinators, s.address)
	}))
	dir, err := h.Claim(home.Cluster)
	o.must(err)
	return filepath.Join(dir, s.id)
}

func (o *operator) config(s *server) coordinator.Config {
	peers := map[string]string{}
	maps.Copy(peers, s.peers)
	peers[s.id] = s.address
	return coordinator.Config{ID: s.id, Listen: s.address, Peers: peers, Join: s.joins, DataDir: o.dataDir(s), Authority: o.authority, Log: o.log,
		Security: secure.Config{Dialer: o.net.Port(s.host())}}
}

func (o *operator) boot(s *server) {
	conf := o.config(s)
	ctx, stop := context.WithCancel(context.Background())
	p := &process{port: o.net.Port(s.host()), stop: stop, done: make(chan error, 1)}
	s.now, conf.Listener, conf.Security.Dialer, conf.Kinds = p, p.port.Listen(s.address), p.port, kinds(s.machine, p)
	go func() {
		err := coordinator.Run(ctx, conf)
		p.port.Close()
		p.done <- err
	}()
}

// halt stops a coordinator, or kills it.
func (o *operator) halt(s *server) {
	draw(o.dice, []func(fault){o.terminate, o.kill})(fault{who: s.id})
}

// bootstrap starts a new cluster of up to three coordinators, on these hosts as far as they go.
func (o *operator) bootstrap(coordinators int, hosts []string) {
	var group []*server
	for _, host := range append(hosts, "", "", "")[:coordinators] {
		group = append(group, o.newServer(host))
	}
	o.setGroup(group)
	o.t.Log("bootstrap", o.peers)
	for _, s := range group {
		s.peers = o.peers
		o.boot(s)
	}
}

// setGroup notes the coordinators, and gives the administrator their addresses.
func (o *operator) setGroup(group []*server) {
	o.group, o.peers = group, map[string]string{}
	for _, s := range group {
		o.peers[s.id] = s.address
	}
	if o.admin.Client != nil {
		o.must(o.admin.Close())
	}
	o.connect(o.admin)
}
