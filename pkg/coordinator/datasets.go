package coordinator

import (
	"context"
	"errors"
	"fmt"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/lockstep-ml/lockstep/internal/base/labels"
	"github.com/lockstep-ml/lockstep/internal/base/suggest"
	"github.com/lockstep-ml/lockstep/internal/intake"
	"github.com/lockstep-ml/lockstep/internal/storage/blobstore"
	"github.com/lockstep-ml/lockstep/internal/storage/pathscope"
	"github.com/lockstep-ml/lockstep/internal/transport/secure"
	"github.com/lockstep-ml/lockstep/pkg/cluster"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// datasets implements the DataSets service. Its handlers run only on the leader.
type datasets struct {
	pb.UnimplementedDataSetsServer
	jobs *jobs
	c    *Coordinator
}

// Add registers files that have arrived at any coordinator, once this one has them too.
func (s *datasets) Add(ctx context.Context, r *pb.AddDataRequest) (*pb.AddDataResponse, error) {
	if _, err := s.jobs.leader(); err != nil {
		return nil, err
	}
	name, err := pathscope.ParseName(r.Name)
	if err != nil {
		return nil, status.Error(codes.InvalidArgument, err.Error())
	}
	if r.Upload != nil {
		if r.DataRoot != "" || r.Upload.Root != "" {
			return nil, status.Error(codes.InvalidArgument, "data_root and upload.root must be empty: the paths in upload are those within the dataset")
		}
		root, err := s.c.data.store.PutList(ctx, pathscope.DataRoot(name), intake.Entries(r.Upload))
		if err != nil {
			return nil, s.refusal(err)
		}
		r = &pb.AddDataRequest{Name: r.Name, DataRoot: root, Labels: r.Labels} // forwardUnary may repeat the original
	}
	who := userOf(ctx)
	op := &cluster.AddData{Name: name, Root: r.DataRoot, By: who.name, Own: who.Role <= secure.Submit}
	if r.Labels != nil {
		required, err := labels.Parse(*r.Labels)
		if op.Labels = &required; err != nil {
			return nil, status.Error(codes.InvalidArgument, err.Error())
		}
	}
	if r.DataRoot == blobstore.Unsent {
		if err := op.Allowed(s.c.fsm.clone()); err != nil {
			return nil, s.c.toStatus(err)
		}
		return nil, refusal(errUnsent)
	}
	if err := s.c.data.fetchOwn(ctx, r.DataRoot); err != nil {
		return nil, s.refusal(err)
	}
	has, err := s.c.data.store.Contents(name, r.DataRoot)
	if err != nil {
		return nil, status.Error(codes.InvalidArgument, err.Error())
	}
	old, err := s.c.fsm.clone().DataVersion(name, 0)
	added := err != nil || old.Root != r.DataRoot
	op.Files, op.Bytes = int64(len(has.Names)), has.Bytes
	if err := s.c.replicateUpload(ctx, r.DataRoot); err != nil {
		return nil, err
	}
	ref, err := s.c.propose(op)
	if err != nil {
		return nil, s.c.toStatus(err)
	}
	s.jobs.wake()
	for _, v := range s.versions() {
		if cluster.DataRef(v.Name, int(v.Version)) == ref {
			return &pb.AddDataResponse{Version: v, Added: added}, nil
		}
	}
	return nil, status.Errorf(codes.Aborted, "%s was removed just now", ref)
}

// refusal returns the status of files that cannot be registered.
func (s *datasets) refusal(err error) error {
	if errors.As(err, new(*intake.MissingData)) {
		return refusal(err)
	}
	return s.c.toStatus(err)
}

// List returns all datasets.
func (s *datasets) List(context.Context, *pb.ListDataRequest) (*pb.ListDataResponse, error) {
	if _, err := s.jobs.leader(); err != nil {
		return nil, err
	}
	return &pb.ListDataResponse{Versions: s.versions()}, nil
}

func (s *datasets) versions() (all []*pb.DataVersion) {
	state := s.c.fsm.clone()
	users := map[string][]string{}
	for _, j := range state.Recent() {
		if !j.Phase.Ended() {
			users[j.Data] = append(users[j.Data], j.ID)
		}
	}
	for _, d := range state.DataSets() {
		for _, v := range d.Versions {
			all = append(all, &pb.DataVersion{Name: d.Name, Version: int32(v.Number), Files: v.Files, Bytes: v.Bytes,
				AddedAt: toTime(v.AddedAt), AddedBy: v.By, Labels: labels.List(d.Labels), Jobs: users[cluster.DataRef(d.Name, v.Number)]})
		}
	}
	return all
}

// Remove forgets versions of a dataset. Their files are deleted soon.
func (s *datasets) Remove(ctx context.Context, r *pb.RemoveDataRequest) (*pb.RemoveDataResponse, error) {
	if err := s.checkOwner(ctx, r); err != nil {
		return nil, err
	}
	_, err := s.c.propose(&cluster.RemoveData{Name: r.Name, Version: int(r.Version)})
	if errors.Is(err, cluster.ErrNoData) {
		return nil, status.Error(codes.NotFound, unknownData(s.c.fsm.clone(), r.Name, int(r.Version)))
	}
	return &pb.RemoveDataResponse{}, s.c.toStatus(err)
}

// checkOwner returns an error if the user may remove only versions of their own, and one is another's.
func (s *datasets) checkOwner(ctx context.Context, r *pb.RemoveDataRequest) error {
	who := userOf(ctx)
	for _, v := range s.versions() {
		if v.Name == r.Name && (r.Version == 0 || v.Version == r.Version) && v.AddedBy != "" && v.AddedBy != who.name && who.Role <= secure.Submit {
			return status.Errorf(codes.PermissionDenied, "%s was added by %s: ask them or an administrator to remove it", cluster.DataRef(v.Name, int(v.Version)), v.AddedBy)
		}
	}
	return nil
}

// unknownData says that there is no such dataset, and what there is instead.
func unknownData(state *cluster.State, name string, version int) string {
	var names []string
	for _, d := range state.DataSets() {
		if d.Name != name {
			names = append(names, d.Name)
			continue
		}
		return fmt.Sprintf("the dataset %s has no version %d; the newest is %d", name, version, d.Versions[len(d.Versions)-1].Number)
	}
	if len(names) == 0 {
		return fmt.Sprintf("the cluster has no dataset %q, nor any other; `lockstep data add %s PATH` adds it", name, name)
	}
	if near := suggest.DidYouMean(name, names); near != "" {
		return fmt.Sprintf("the cluster has no dataset %q%s", name, near)
	}
	return fmt.Sprintf("the cluster has no dataset %q; it has %s", name, suggest.Shortened(names))
}
