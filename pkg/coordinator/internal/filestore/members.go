package filestore

import (
	"context"
	"maps"
	"slices"
	"strings"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/lockstep-ml/lockstep/internal/base/suggest"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// Supply makes a new coordinator copy the cluster's files, including files that are committed during the copy. It skips
// shards (prepared data), the checkpoints of running jobs, and files that no voter can provide. The error is a gRPC
// status.
func (s *Store) Supply(ctx context.Context, id, address string) error {
	done := map[string]bool{}
	for before := -1; len(done) > before; {
		before = len(done)
		for _, w := range s.wanted() {
			if done[w.key] || w.renewable {
				continue
			}
			err := s.replicateAt(ctx, id, address, w.request)
			if err != nil && (status.Code(err) != codes.NotFound || s.obtainable(ctx, w.request)) {
				return status.Errorf(codes.Aborted, "the new coordinator %s cannot copy the files of %s: %s; fix that, and repeat the command", id, w.name, status.Convert(err).Message())
			}
			done[w.key] = true
		}
	}
	return nil
}

// obtainable reports whether any reachable voter has the requested files.
func (s *Store) obtainable(ctx context.Context, r *pb.ReplicateRequest) bool {
	for id, address := range s.conf.Group.Voters() {
		if s.replicateAt(ctx, id, address, r) == nil {
			return true
		}
	}
	return false
}

// Evacuate prepares for the removal of the coordinator with the given id. It returns once a quorum of the remaining
// coordinators has all files, except files that are already lost. It fails if the coordinator to be removed is
// unreachable and may have the only copy of a model or dataset.
func (s *Store) Evacuate(ctx context.Context, leaving string) error {
	rest := maps.Clone(s.conf.Group.Voters())
	delete(rest, leaving)
	var models, datasets []string // These lists collect the models and datasets whose only copy may be on the leaving node.
	done := map[string]bool{}
	for _, w := range s.wanted() {
		if done[w.key] {
			continue
		}
		err := s.replicate(ctx, rest, w.request)
		done[w.key] = err == nil
		if err == nil {
			continue
		}
		// If the remaining coordinators cannot find the files anywhere, ask the leaving one whether it has them.
		var there error
		if status.Code(err) == codes.DataLoss {
			there = s.replicateAt(ctx, leaving, s.conf.Group.Members()[leaving], w.request)
		}
		if there == nil {
			return status.Errorf(codes.FailedPrecondition, "cannot remove %s, because its files could not be copied to the other coordinators: %s", leaving, status.Convert(err).Message())
		}
		switch {
		case !w.precious || status.Code(there) == codes.NotFound:
		case w.request.File != nil:
			models = append(models, w.name)
		default:
			datasets = append(datasets, w.name)
		}
	}
	return onlyCopy(leaving, slices.Compact(models), datasets)
}

// onlyCopy returns the error for a coordinator that may have the only copy of some models and datasets, or nil if there are none.
func onlyCopy(leaving string, models, datasets []string) error {
	var remedies []string
	if len(models) > 0 {
		remedies = append(remedies, "restore the models with `lockstep cluster restore`, or delete them with `lockstep delete`")
	}
	if len(datasets) > 0 {
		remedies = append(remedies, "add the datasets again with `lockstep data add NAME PATH`, or remove them with `lockstep data remove`")
	}
	if len(remedies) == 0 {
		return nil
	}
	return status.Errorf(codes.FailedPrecondition, "coordinator %s does not answer, and may have the only copy of %s. "+
		"Start it, and try again. If it is lost for good, %s",
		leaving, suggest.Shortened(slices.Concat(models, datasets)), strings.Join(remedies, "; "))
}
