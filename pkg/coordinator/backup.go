package coordinator

import (
	"bytes"
	"io"
	"slices"

	"github.com/hashicorp/raft"
	"go.uber.org/zap"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/lockstep-ml/lockstep/internal/storage/backupfile"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// backupPart is the number of bytes in a message of a backup.
const backupPart = 64 << 10

// Backup sends the state.
func (a *admin) Backup(r *pb.BackupRequest, stream grpc.ServerStreamingServer[pb.BackupResponse]) error {
	if _, err := a.jobs.leader(); err != nil {
		return err
	}
	state := a.c.fsm.clone()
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

// Restore replaces the state of this group, which must have no jobs. Raft sends it to the others.
func (a *admin) Restore(stream grpc.ClientStreamingServer[pb.RestoreRequest, pb.RestoreResponse]) error {
	if _, err := a.jobs.leader(); err != nil {
		return err
	}
	var packed []byte
	for {
		m, err := stream.Recv()
		if err == io.EOF {
			break
		}
		if err != nil {
			return err
		}
		if packed = append(packed, m.State...); len(packed) > backupfile.MaxBytes {
			return status.Errorf(codes.InvalidArgument, "the backup is larger than %d bytes", int64(backupfile.MaxBytes))
		}
	}
	state, err := a.c.files.Unpack(stream.Context(), packed)
	if err != nil {
		return status.Errorf(codes.InvalidArgument, "the backup cannot be read: %v", err)
	}
	if n := len(a.c.fsm.allJobs()) + len(a.c.fsm.searches()); n > 0 {
		return status.Errorf(codes.FailedPrecondition, "this cluster has %d jobs, which the backup would replace: remove them with `lockstep delete`, or restore it into a new cluster", n)
	}
	if n := len(a.c.fsm.clone().DataSets()); n > 0 {
		return status.Errorf(codes.FailedPrecondition, "this cluster has %d named datasets, which the backup would replace: remove them with `lockstep data remove`, or restore it into a new cluster", n)
	}
	replaced := a.c.fsm.clone()
	returned := state.ReturnedWorkers(replaced)
	state.KeepAccess(replaced)
	text, err := state.Snapshot()
	if err != nil {
		return a.c.toStatus(err)
	}
	meta := &raft.SnapshotMeta{Version: raft.SnapshotVersionMax, Size: int64(len(text))}
	if err := a.c.raft.Restore(meta, bytes.NewReader(text), joinTimeout); err != nil {
		return status.Errorf(codes.Internal, "restore: %v", err)
	}
	if len(returned) > 0 {
		a.c.log.Warn("revoked the workers that had joined before the restore, with a token that the backup has revoked; they need a new token", zap.Strings("workers", returned))
	}
	a.jobs.wake()
	return stream.SendAndClose(&pb.RestoreResponse{Jobs: int64(len(state.Jobs()))})
}
