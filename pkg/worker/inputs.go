package worker

import (
	"context"
	"errors"
	"io/fs"
	"math/rand/v2"
	"time"

	"google.golang.org/grpc"

	"github.com/lockstep-ml/lockstep/internal/storage/blobstore"
	"github.com/lockstep-ml/lockstep/internal/storage/pathscope"
	"github.com/lockstep-ml/lockstep/pkg/job"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// fetchTimeout is how long to look for data that no other machine has.
const fetchTimeout = time.Minute

// files says where the files of a job lie on this worker.
type files struct {
	root  string
	scope *pathscope.Scope
	close func() error
}

// filesOf returns the files of an assignment. Those that a user sent with the job it first gets
// from the coordinators and the other members.
func (w *worker) filesOf(ctx context.Context, a *pb.Assignment) (*files, error) {
	if !blobstore.IsID(a.DataRoot) {
		scope, err := pathscope.ForNode(w.config.DataRoots, w.config.DataDir, w.config.ImageCache, w.config.Secure.Key)
		return &files{a.DataRoot, scope, func() error { return nil }}, err
	}
	from, hangUp, err := w.sources(a)
	if err != nil {
		return nil, local("data: %w", err)
	}
	defer hangUp()
	if err := w.sent.Fetch(ctx, a.DataRoot, from, fetchTimeout); err != nil {
		return nil, local("data: %w", blobstore.Lost(w.dataOf(a), err))
	}
	tree, err := w.sent.Open(a.DataRoot)
	if err != nil {
		return nil, local("data: %w", err)
	}
	return &files{tree.Root, tree.Scope, tree.Close}, nil
}

// absent returns the error of data that cannot be opened. A coordinator had files at this path, so that
// the user did not send them.
func absent(root string, err error) error {
	if !blobstore.IsID(root) && (errors.Is(err, fs.ErrNotExist) || errors.Is(err, pathscope.ErrOutside)) {
		return local("data: %w; `lockstep submit --upload always` sends files that are not on every worker", err)
	}
	return local("data: %w", err)
}

// dataOf returns the named dataset that a job uses, or "".
func (w *worker) dataOf(a *pb.Assignment) string {
	spec, err := job.Reader{Kinds: w.config.Kinds}.Decode("job", a.SpecYaml, nil)
	if err != nil {
		return ""
	}
	return spec.Data.Name
}

// sources returns the machines that may have sent data. hangUp closes the connections.
func (w *worker) sources(a *pb.Assignment) (all []blobstore.Source, hangUp func(), err error) {
	addresses := w.coordinators()
	for _, m := range a.Members {
		if m.WorkerId != w.config.ID {
			addresses = append(addresses, m.Address)
		}
	}
	rand.Shuffle(len(addresses), func(i, j int) { addresses[i], addresses[j] = addresses[j], addresses[i] }) // spreads the load
	var conns []*grpc.ClientConn
	hangUp = func() {
		for _, conn := range conns {
			conn.Close()
		}
	}
	for _, address := range addresses {
		conn, err := grpc.NewClient(address, append([]grpc.DialOption{connectTimeout()}, w.dial...)...)
		if err != nil {
			hangUp()
			return nil, nil, err
		}
		conns = append(conns, conn)
		all = append(all, blobstore.Source{Address: address, Conn: conn})
	}
	return all, hangUp, nil
}
