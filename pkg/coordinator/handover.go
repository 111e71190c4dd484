package coordinator

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/status"

	"github.com/lockstep-ml/lockstep/internal/base/suggest"
	"github.com/lockstep-ml/lockstep/internal/cluster"
	"github.com/lockstep-ml/lockstep/internal/transport/secure"
	"github.com/lockstep-ml/lockstep/pkg/coordinator/internal/filestore"
	"github.com/lockstep-ml/lockstep/pkg/coordinator/internal/raftnode"
	"github.com/lockstep-ml/lockstep/pkg/coordinator/internal/replica"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// After a quorum is lost, an operator can use --forget-others to continue with a single coordinator, the survivor. A
// coordinator that was left out may have committed entries that the survivor never received. When such a coordinator
// discovers that it was left out, it stops serving and sends its state to the survivor as a backup, followed by any
// models that the survivor lacks. It repeats this handover each time it is started.

// mergeTimeout is how long the coordinator that remains after --forget-others may take to merge the state of one that
// was left out. That state can hold up to cluster.MaxJobs jobs.
const mergeTimeout = time.Hour

// former is a coordinator that --forget-others has left out of the group. It only reads its stored state and files, and
// runs neither Raft nor a server.
type former struct {
	conf  Config
	state *cluster.State
	files *filestore.Store
}

// noGroup is a stub filestore.Group without members. It lets a former coordinator read its own files without running
// Raft.
type noGroup struct{ filestore.Group }

func (noGroup) LeaderAddress() string   { return "" }
func (noGroup) Members() raftnode.Peers { return nil }

// retire hands the data of a coordinator that was left out by --forget-others to the surviving coordinator. It always
// returns an error, whose message gives the outcome and the operator's next step.
func retire(ctx context.Context, conf Config, left *raftnode.LeftOut) error {
	conf = conf.withDefaults()
	f, state := &former{conf: conf}, replica.New()
	lock, err := raftnode.Load(conf.raftNode(state))
	if err == nil {
		defer lock.Close() // Ignore the error: nothing was written.
		f.state = state.Clone()
		f.files, err = filestore.Open(filestore.Config{ID: conf.ID, Dir: conf.DataDir, Limit: conf.SentData, KeepPrepared: true, Log: conf.Log, Read: state.Read, Group: noGroup{}})
	}
	if err != nil {
		return fmt.Errorf("%w. Do not delete %s: it may have the only copies of some models. "+
			"They could not be copied to the running cluster, because the directory cannot be read: %w", left, conf.DataDir, err)
	}
	only, err := f.handOver(ctx, left.By)
	if err != nil {
		return fmt.Errorf("%w. Do not delete %s: it may have the only copies of certificate revocations and models (%s). "+
			"Copying them to that coordinator failed: %s. Start %s again to retry. If the other coordinator is gone, "+
			"run this one with --forget-others", left, conf.DataDir, suggest.Shortened(only), status.Convert(err).Message(), conf.ID)
	}
	return fmt.Errorf("%w. That coordinator now has the jobs, models and certificate revocations of %s, but not its uploads or datasets: see `lockstep cluster report`; %s", left, conf.ID, left.Rejoin)
}

// handOver sends this coordinator's state to the surviving coordinator at address, followed by the models that the
// survivor lacks. On failure, it also returns the ids of the jobs whose models may exist only on this machine.
func (f *former) handOver(ctx context.Context, address string) (only []string, err error) {
	models := map[string]*cluster.Job{}
	for _, j := range slices.Backward(f.state.Jobs()) {
		if f.files.HasModel(j) {
			models[j.WeightsSHA], only = j, append(only, j.ID)
		}
	}
	conn, err := f.dial(address)
	if err != nil {
		return only, err
	}
	defer conn.Close()
	report, err := f.sendState(ctx, conn)
	if err != nil {
		return only, err
	}
	only = nil
	for _, id := range slices.Sorted(maps.Keys(report.MissingModels)) {
		if j := models[report.MissingModels[id]]; j != nil {
			if failed := f.files.SendModel(ctx, conn, id, j); failed != nil {
				only, err = append(only, j.ID), failed
			}
		}
	}
	return only, err
}

func (f *former) dial(address string) (*grpc.ClientConn, error) {
	security, err := f.conf.identity().Certify()
	options, unusable := secure.DialOptions(secure.ForTransfers(security))
	if err := errors.Join(err, unusable); err != nil {
		return nil, err
	}
	return grpc.NewClient(address, append(options, grpc.WithDefaultCallOptions(grpc.MaxCallRecvMsgSize(maxMessage)))...)
}

func (f *former) sendState(ctx context.Context, conn *grpc.ClientConn) (*pb.ReportResponse, error) {
	ctx, cancel := context.WithTimeout(ctx, mergeTimeout)
	defer cancel()
	packed, err := f.files.Backup(ctx, f.state)
	if err != nil {
		return nil, err
	}
	stream, err := pb.NewGroupClient(conn).Restore(ctx)
	if err != nil {
		return nil, err
	}
	for part := range slices.Chunk(packed, backupPart) {
		if stream.Send(&pb.RestoreRequest{State: part, FormerCoordinator: f.conf.ID}) != nil {
			break // The stream has failed, and CloseAndRecv below returns the cause.
		}
	}
	if _, err := stream.CloseAndRecv(); err != nil {
		return nil, err
	}
	return pb.NewRecoveryClient(conn).Report(ctx, &pb.ReportRequest{})
}
