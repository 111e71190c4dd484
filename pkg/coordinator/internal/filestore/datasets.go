package filestore

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/lockstep-ml/lockstep/internal/base/labels"
	"github.com/lockstep-ml/lockstep/internal/base/suggest"
	"github.com/lockstep-ml/lockstep/internal/cluster"
	"github.com/lockstep-ml/lockstep/internal/intake"
	"github.com/lockstep-ml/lockstep/internal/storage/blobstore"
	"github.com/lockstep-ml/lockstep/internal/storage/pathscope"
	"github.com/lockstep-ml/lockstep/internal/transport/secure"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// ErrUnsent asks the client to upload its data. It is the response to an otherwise acceptable request whose data root
// is the placeholder blobstore.Unsent.
var ErrUnsent = intake.Missing(errors.New("the data files must be uploaded to the cluster first"))

// AddData registers an upload as a version of a named dataset. The files may have been sent to any coordinator. AddData
// copies them to this node and to a quorum before it commits the version.
func (s *Store) AddData(ctx context.Context, r *pb.AddDataRequest) (*pb.AddDataResponse, error) {
	name, err := pathscope.ParseName(r.Name)
	if err != nil {
		return nil, status.Error(codes.InvalidArgument, err.Error())
	}
	if r.Upload != nil {
		if r.DataRoot != "" || r.Upload.Root != "" {
			return nil, status.Error(codes.InvalidArgument, "a request that adds a dataset from uploaded files must leave data_root "+
				"and upload.root empty. Give each path in upload relative to the dataset")
		}
		root, err := s.PutList(ctx, pathscope.DataRoot(name), r.Upload)
		if err != nil {
			return nil, err
		}
		// Make a new request instead of modifying r, because the coordinator may retry the original request.
		r = &pb.AddDataRequest{Name: r.Name, DataRoot: root, Labels: r.Labels}
	}
	who := s.conf.User(ctx)
	op := &cluster.AddData{Name: name, Root: r.DataRoot, By: who.Name, Own: who.Role <= secure.Submit}
	if r.Labels != nil {
		required, err := labels.Parse(*r.Labels)
		op.Labels = &required
		if err != nil {
			return nil, status.Error(codes.InvalidArgument, err.Error())
		}
	}
	// The client is only asking, before it uploads anything, whether it may add this dataset.
	if r.DataRoot == blobstore.Unsent {
		if err := op.Allowed(s.state()); err != nil {
			return nil, err
		}
		return nil, ErrUnsent
	}
	defer s.Blobs.Dismiss(r.DataRoot)
	has, err := s.fetchContents(ctx, name, r.DataRoot)
	if err != nil {
		return nil, err
	}
	old, err := s.state().DataVersion(name, 0)
	added := err != nil || old.Root != r.DataRoot
	op.Files, op.Bytes = int64(len(has.Names)), has.Bytes
	if err := s.ReplicateUpload(ctx, r.DataRoot); err != nil {
		return nil, err
	}
	// A new version must leave enough disk space for the models of unfinished jobs.
	if added {
		release, err := s.reserve(ctx, &cluster.Submit{}, r.DataRoot)
		if err != nil {
			return nil, err
		}
		defer release()
	}
	ref, err := s.conf.Propose(op)
	if err != nil {
		return nil, err
	}
	for _, v := range s.DataVersions() {
		if cluster.DataRef(v.Name, int(v.Version)) == ref {
			return &pb.AddDataResponse{Version: v, Added: added}, nil
		}
	}
	return nil, status.Errorf(codes.Aborted, "the dataset %s was removed while it was being added; add it again", ref)
}

// fetchContents copies the caller's upload for a dataset to this node, verifies it, and returns a summary of its
// contents.
func (s *Store) fetchContents(ctx context.Context, name, root string) (*blobstore.Contents, error) {
	err := s.FetchOwn(ctx, root)
	// Verify the stored files now, because the user may delete the originals afterwards. If a damaged file was dropped,
	// fetch it again.
	if err == nil && s.Blobs.VerifyList(ctx, root) {
		err = s.FetchOwn(ctx, root)
	}
	if err != nil {
		return nil, err
	}

	has, err := s.Blobs.Contents(name, root)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, Evicted(err)
	} else if err != nil {
		return nil, status.Error(codes.InvalidArgument, err.Error())
	}
	return has, nil
}

// DataVersions lists the versions of all named datasets.
func (s *Store) DataVersions() (all []*pb.DataVersion) {
	state := s.state()
	users := map[string][]string{}
	for _, j := range state.Recent() {
		if !j.Phase.Ended() {
			users[j.Data] = append(users[j.Data], j.ID)
		}
	}
	for _, d := range state.DataSets() {
		for _, v := range d.Versions {
			all = append(all, &pb.DataVersion{Name: d.Name, Version: int32(v.Number), Files: v.Files, Bytes: v.Bytes,
				AddedAt: timestamppb.New(v.AddedAt), AddedBy: v.By, Labels: labels.List(d.Labels), Jobs: users[cluster.DataRef(d.Name, v.Number)]})
		}
	}
	return all
}

// RemoveData removes one or all versions of a named dataset. Their files are deleted in the background.
func (s *Store) RemoveData(ctx context.Context, r *pb.RemoveDataRequest) (*pb.RemoveDataResponse, error) {
	if err := s.checkOwner(ctx, r); err != nil {
		return nil, err
	}
	_, err := s.conf.Propose(&cluster.RemoveData{Name: r.Name, Version: int(r.Version)})
	if errors.Is(err, cluster.ErrNoData) {
		return nil, status.Error(codes.NotFound, unknownData(s.state(), r.Name, int(r.Version)))
	}
	return &pb.RemoveDataResponse{}, err
}

// checkOwner returns an error if the request would remove a dataset version that another user has added, unless the
// caller's role allows that.
func (s *Store) checkOwner(ctx context.Context, r *pb.RemoveDataRequest) error {
	who := s.conf.User(ctx)
	for _, v := range s.DataVersions() {
		if v.Name == r.Name && (r.Version == 0 || v.Version == r.Version) && v.AddedBy != "" && v.AddedBy != who.Name && who.Role <= secure.Submit {
			return status.Errorf(codes.PermissionDenied, "%s was added by %s: ask them or an administrator to remove it", cluster.DataRef(v.Name, int(v.Version)), v.AddedBy)
		}
	}
	return nil
}

// unknownData returns the error message for a dataset or version that does not exist. If the cluster may have lost it,
// for example through a restore from an older backup, the message explains that.
func unknownData(state *cluster.State, name string, version int) string {
	ref := cluster.DataRef(name, version)
	if slices.ContainsFunc(state.Recovery().Lost, func(t cluster.JobTrace) bool { return t.ID == ref }) {
		return fmt.Sprintf("the dataset %s was lost when the cluster was reset to an earlier state, for example by a restore. Restore a later backup, or add its files with `lockstep data add %s PATH` and use the new version in the job", ref, name)
	}

	text := absentData(state, name, version)
	if version > 0 && len(state.Recovery().Findings) > 0 && !state.DataRemoved(ref) {
		text += fmt.Sprintf(" (the cluster has gone back to an earlier state, as after a restore, so %s may be lost)", ref)
	}
	return text
}

// absentData returns a message that a dataset or version does not exist, and suggests existing ones.
func absentData(state *cluster.State, name string, version int) string {
	var names []string
	for _, d := range state.DataSets() {
		if d.Name != name {
			names = append(names, d.Name)
			continue
		}
		return fmt.Sprintf("the dataset %s has no version %d; the newest is %d", name, version, d.Versions[len(d.Versions)-1].Number)
	}
	if len(names) == 0 {
		return fmt.Sprintf("the cluster has no dataset %q, nor any other; add it with `lockstep data add %s PATH`", name, name)
	}
	if near := suggest.DidYouMean(name, names); near != "" {
		return fmt.Sprintf("the cluster has no dataset %q%s", name, near)
	}
	return fmt.Sprintf("the cluster has no dataset %q; it has %s", name, suggest.Shortened(names))
}

// LookUp resolves the job field data.name to a dataset version, and copies its files to this node. root is the id of
// the version's file list. If there is no such dataset, the result's Unknown field holds the error message.
func (s *Store) LookUp(ctx context.Context, dataName string) (_ *intake.Dataset, root string, _ error) {
	name, version, err := pathscope.ParseData(dataName)
	if err != nil {
		return nil, "", err
	}
	state := s.state()
	v, err := state.DataVersion(name, version)
	if err != nil {
		return &intake.Dataset{Unknown: unknownData(state, name, version)}, "", nil
	}
	ref := cluster.DataRef(name, v.Number)
	if err := s.FetchToPrepare(ctx, v.Root, s.CopyTimeout); err != nil {
		return nil, "", blobstore.Lost(ref, err)
	}
	has, err := s.Blobs.Contents(name, v.Root)
	if err != nil {
		return nil, "", err
	}
	return &intake.Dataset{Ref: ref, Files: has.Names}, v.Root, nil
}
