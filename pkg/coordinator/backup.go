package coordinator

import (
	"cmp"
	"io"
	"slices"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/lockstep-ml/lockstep/internal/cluster"
	"github.com/lockstep-ml/lockstep/internal/storage/backupfile"
	"github.com/lockstep-ml/lockstep/pkg/coordinator/internal/convert"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// backupPart is the size in bytes of the chunks in which a backup is streamed.
const backupPart = 64 << 10

// Backup streams a backup of the replicated state to the client.
func (a *admin) Backup(_ *pb.BackupRequest, stream grpc.ServerStreamingServer[pb.BackupResponse]) error {
	if _, err := a.jobs.leader(); err != nil {
		return err
	}
	state := a.c.fsm.Clone()
	packed, err := a.c.files.Backup(stream.Context(), state)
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

// Restore merges a backup into the replicated state, adding only what the state lacks. It then asks the connected
// workers for any changes that they remember and that are missing from the backup.
func (a *admin) Restore(stream grpc.ClientStreamingServer[pb.RestoreRequest, pb.RestoreResponse]) error {
	l, err := a.jobs.leader()
	if err != nil {
		return err
	}
	packed, source, err := receiveBackup(stream)
	if err != nil {
		return err
	}
	// The backup may need a newer version of the Raft log format. A newly created cluster may not have switched to that
	// version yet, so try to switch now.
	if a.c.fresh.Load() {
		// Ignore the error: if the backup does need the newer version, the merge below fails with ErrLogVersion.
		_ = a.c.upgrade(stream.Context())
	}

	// Pause scheduling while the state is incomplete.
	a.c.restoring.Add(1)
	defer a.c.restoring.Add(-1)
	state := a.c.fsm.Clone()
	merge := func(saved *cluster.State) ([]*cluster.Reconcile, error) {
		return state.Merge(saved, source, source == backupSource && state.Empty(), a.c.conf.Faults.Now())
	}
	saved, err := a.c.files.Unpack(stream.Context(), packed, func(saved *cluster.State) error {
		ops, err := merge(saved)
		// The backup is merged in a series of Raft operations, and the first one contains the certificate revocations.
		// Commit it before the backup's files are stored, because revocations must take effect even if there is no disk
		// space for those files.
		return cmp.Or(err, a.c.reconcile(ops[:min(len(ops), 1)]...))
	})
	// If the error maps to a specific status code, as a full blob store does, return that code. Any other error means
	// that the backup is unreadable.
	if failure := a.c.toStatus(err); err != nil && status.Code(failure) != codes.Internal {
		return failure
	} else if err != nil {
		return status.Errorf(codes.InvalidArgument, "the backup cannot be read: %v", err)
	}
	// Commit the remaining operations, now that the files which they refer to are stored.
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
