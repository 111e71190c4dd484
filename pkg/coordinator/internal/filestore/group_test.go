package filestore

import (
	"context"
	"errors"
	"maps"
	"net"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/zap"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/status"

	"github.com/lockstep-ml/lockstep/internal/cluster"
	"github.com/lockstep-ml/lockstep/internal/storage/atomicfile"
	"github.com/lockstep-ml/lockstep/internal/storage/blobstore"
	"github.com/lockstep-ml/lockstep/internal/storage/pathscope"
	"github.com/lockstep-ml/lockstep/internal/testing/simnet"
	"github.com/lockstep-ml/lockstep/internal/transport/secure"
	"github.com/lockstep-ml/lockstep/pkg/coordinator/internal/raftnode"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// group is some stores that share a state without Raft. c1 leads, and there are no workers.
type group struct {
	t       *testing.T
	network *simnet.Network

	mu              sync.Mutex
	state           *cluster.State
	members, voters raftnode.Peers
}

func (g *group) peers(p raftnode.Peers) raftnode.Peers {
	g.mu.Lock()
	defer g.mu.Unlock()
	return maps.Clone(p)
}

func (g *group) Members() raftnode.Peers { return g.peers(g.members) }
func (g *group) Voters() raftnode.Peers  { return g.peers(g.voters) }
func (*group) LeaderAddress() string     { return "c1:1" }
func (*group) LastIndex() uint64         { return 1 }
func (*group) CommitIndex() uint64       { return 1 }
func (*group) AppliedIndex() uint64      { return 1 }
func (*group) WriteError() error         { return nil }

func (g *group) read(use func(*cluster.State)) {
	g.mu.Lock()
	defer g.mu.Unlock()
	use(g.state)
}

func (g *group) propose(op cluster.Op) (id string, err error) {
	g.read(func(s *cluster.State) { id, err = s.Apply(cluster.Command{At: time.Now(), Op: op}) })
	return id, err
}

func (g *group) must(err error) {
	g.t.Helper()
	if err != nil {
		g.t.Fatal(err)
	}
}

func inGroup(t *testing.T, test func(*testing.T, *group)) {
	synctest.Test(t, func(t *testing.T) {
		test(t, &group{t: t, network: simnet.New(time.Millisecond), state: cluster.NewState(), members: raftnode.Peers{}, voters: raftnode.Peers{}})
	})
}

// member is a store that answers calls. It copies nothing by itself outside runFor.
type member struct {
	*Store
	g    *group
	stop func()
}

func (g *group) add(id string, limit int64, votes bool) member {
	port, address, server := g.network.Port(id), id+":1", grpc.NewServer()
	conns := map[string]*grpc.ClientConn{}
	for _, to := range []string{"c1:1", "c2:1", "c3:1"} {
		conn, err := grpc.NewClient("passthrough:///"+to, grpc.WithTransportCredentials(insecure.NewCredentials()),
			grpc.WithContextDialer(func(ctx context.Context, to string) (net.Conn, error) { return port.DialContext(ctx, "tcp", to) }))
		g.must(err)
		conns[to] = conn
	}
	s, err := Open(Config{
		ID: id, Address: address, Dir: g.t.TempDir(), Limit: limit, KeepPrepared: true, Log: zap.NewNop(), Read: g.read, Propose: g.propose, Group: g,
		HandOver: func(string) {},
		Workers:  func() Workers { return nil },
		Dial:     func(to string) (*grpc.ClientConn, error) { return conns[to], nil },
		User:     func(context.Context) User { return User{Role: secure.Admin} },
		Status: func(err error) error {
			if errors.Is(err, blobstore.ErrFull) {
				return status.Error(codes.ResourceExhausted, err.Error())
			}
			return err
		},
	})
	g.must(err)
	s.Register(server)
	go server.Serve(port.Listen(address))
	g.t.Cleanup(func() {
		for _, conn := range conns {
			conn.Close()
		}
		server.Stop()
		port.Close()
	})
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.members[id] = address; votes {
		g.voters[id] = address
	}
	return member{s, g, server.Stop}
}

// lead makes the member consider itself the leader. Its view of the workers must not be used.
func (m member) lead() {
	m.conf.Workers = func() Workers { return struct{ Workers }{} }
}

func (m member) runFor(d time.Duration) {
	ctx, cancel := context.WithTimeout(m.g.t.Context(), d)
	defer cancel()
	m.Run(ctx)
}

func (m member) put(content string) blobstore.File {
	f, err := blobstore.Describe(atomicfile.Bytes([]byte(content)))
	m.g.must(errors.Join(err, m.Blobs.Put(m.g.t.Context(), f, strings.NewReader(content))))
	return f
}

func submission(modelBytes int64) *cluster.Submit {
	return &cluster.Submit{Name: "job", Lanes: 1, MinWorkers: 1, MaxWorkers: 1, ModelBytes: modelBytes}
}

// commit queues a job and commits its model.
func (m member) commit(content string) (blobstore.File, error) {
	id, err := m.g.propose(submission(0))
	m.g.must(err)
	f := m.put(content)
	_, err = (&storage{Store: m.Store}).Commit(m.g.t.Context(), &pb.CommitRequest{JobId: id, File: f.Part()})
	return f, err
}

// upload stores one file, as a list that may become the dataset patients.
func (m member) upload(content string) string {
	root, err := m.Blobs.PutList(m.g.t.Context(), pathscope.DataRoot("patients"), []blobstore.Entry{{Path: "a.csv", File: m.put(content)}})
	m.g.must(err)
	return root
}

func (m member) addPatients(content string) error {
	_, err := m.AddData(m.g.t.Context(), &pb.AddDataRequest{Name: "patients", DataRoot: m.upload(content), Labels: new("private")})
	return err
}
