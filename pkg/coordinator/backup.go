package coordinator

import (
	"cmp"
	"io"
	"slices"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/lockstep-ml/lockstep/internal/storage/backupfile"
	"github.com/lockstep-ml/lockstep/pkg/cluster"
	"github.com/lockstep-ml/lockstep/pkg/coordinator/internal/convert"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// backupPart is the number of bytes in a message of a backup.
const backupPart = 64 << 10

// Backup sends the state.
func (a *admin) Backup(r *pb.BackupRequest, stream grpc.ServerStreamingServer[pb.BackupResponse]) error {
	if _, err := a.jobs.leader(); err != nil {
		return err
	}
	state := a.c.fsm.Clone()
	packed, err := a.c.files.Backup(stream.Context(), state, !r.IgnoresUnknownFields)
	if err != nil {
		return a.c.toStatus(err)
	}
	m := &pb.BackupResponse{Jobs: int64(len(state.Jobs()))}
	for part := range slices.Chunk(packed, backupPart) {
		m.State = part
		if err := stream.Send(m); err != nil {
			return err
		}
		m = &pb.BackupResponse{}
	}
	return nil
}

// Restore adds to the state what it lacks of a backup, and then asks the workers for the rest.
func (a *admin) Restore(stream grpc.ClientStreamingServer[pb.RestoreRequest, pb.RestoreResponse]) error {
	l, err := a.jobs.leader()
	if err != nil {
		return err
	}
	packed, source, err := receiveBackup(stream)
	if err != nil {
		return err
	}
	if a.c.fresh.Load() {
		_ = a.c.upgrade(stream.Context()) // a backup that needs it fails with ErrLogVersion
	}

	a.c.restoring.Add(1)
	defer a.c.restoring.Add(-1)
	state := a.c.fsm.Clone()
	merge := func(saved *cluster.State) ([]*cluster.Reconcile, error) {
		return state.Merge(saved, source, source == backupSource && state.Empty(), a.c.conf.Faults.Now())
	}
	saved, err := a.c.files.Unpack(stream.Context(), packed, func(saved *cluster.State) error {
		ops, err := merge(saved)
		return cmp.Or(err, a.c.reconcile(ops[:min(len(ops), 1)]...)) // revocations count even if the files do not fit
	})
	if failure := a.c.toStatus(err); err != nil && status.Code(failure) != codes.Internal { // such as a full store
		return failure
	} else if err != nil {
		return status.Errorf(codes.InvalidArgument, "the backup cannot be read: %v", err)
	}
	ops, err := merge(saved)
	if err != nil {
		return a.c.toStatus(err)
	}
	if err := a.c.reconcile(ops[min(len(ops), 1):]...); err != nil {
		return err
	}
	if err := l.sessions.AskWorkers(); err != nil {
		return err
	}
	return stream.SendAndClose(&pb.RestoreResponse{Jobs: int64(len(saved.Jobs()))})
}

func receiveBackup(stream grpc.ClientStreamingServer[pb.RestoreRequest, pb.RestoreResponse]) (packed []byte, source string, _ error) {
	for source = backupSource; ; {
		m, err := stream.Recv()
		if err == io.EOF {
			return packed, source, nil
		}
		if err != nil {
			return nil, "", err
		}
		packed = append(packed, m.State...)
		if len(packed) > backupfile.MaxBytes {
			return nil, "", status.Errorf(codes.InvalidArgument, "the backup is larger than %d bytes", int64(backupfile.MaxBytes))
		}
		if m.FormerCoordinator != "" {
			source = formerSource + convert.Truncate(m.FormerCoordinator)
		}
	}
}
