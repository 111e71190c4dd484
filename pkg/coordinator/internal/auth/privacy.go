package auth

import (
	"context"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/lockstep-ml/lockstep/internal/cluster"
	"github.com/lockstep-ml/lockstep/internal/tracking/runs"
	"github.com/lockstep-ml/lockstep/internal/transport/secure"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// Only a job's owner and the administrators may read its data. The same holds for everything that can reveal those
// data: the model and its checkpoints, the model's evaluation, the summary of the data, the job's log, the
// explanation of a failure, and the tokens of a shared prefix. Every user may see a job's other settings, its progress
// and its metrics.

// SeesRecordsOf reports whether the caller may see training records that belong to the named user.
func (c Caller) SeesRecordsOf(owner string) bool {
	return c.Role >= secure.Admin || owner != "" && c.Name == owner
}

// CheckPrivate returns an error unless the caller may read the data of a job. The error's message refers to the
// requested part of the job by the given noun, such as "model".
func (c Caller) CheckPrivate(j *cluster.Job, noun string) error {
	if c.SeesRecordsOf(j.Owner) {
		return nil
	}
	return status.Errorf(codes.PermissionDenied, "the %s of %s can reveal the job's data, so only its owner and the administrators may read it; ask one of them for a copy", noun, j.ID)
}

// RedactUnary is a gRPC interceptor that hides why the jobs and searches of other users have failed, and redacts their
// job files.
func RedactUnary(ctx context.Context, req any, _ *grpc.UnaryServerInfo, handler grpc.UnaryHandler) (any, error) {
	reply, err := handler(ctx, req)
	if err != nil {
		return nil, err
	}
	return UserOf(ctx).redacted(reply), nil
}

// RedactStream is like [RedactUnary], for streaming RPCs.
func RedactStream(srv any, stream grpc.ServerStream, _ *grpc.StreamServerInfo, handler grpc.StreamHandler) error {
	return handler(srv, redactingStream{stream, UserOf(stream.Context())})
}

type redactingStream struct {
	grpc.ServerStream
	user Caller
}

func (s redactingStream) SendMsg(m any) error { return s.ServerStream.SendMsg(s.user.redacted(m)) }

// redacted returns a response as the caller may see it. It does not modify the original, which its handler may still use.
func (c Caller) redacted(reply any) any {
	if c.Role >= secure.Admin {
		return reply
	}
	if jobs, searches := contents(reply); len(jobs)+len(searches) == 0 {
		return reply
	}

	reply = proto.Clone(reply.(proto.Message))
	jobs, searches := contents(reply)
	for _, j := range jobs {
		if j != nil && !c.SeesRecordsOf(j.Owner) {
			j.SpecYaml = runs.RedactJobFile(j.SpecYaml)
			hide(&j.Error)
			if j.State == pb.JobState_JOB_STATE_FAILED || j.State == pb.JobState_JOB_STATE_CANCELLED {
				hide(&j.Reason)
			}
		}
	}
	for _, s := range searches {
		if s != nil && !c.SeesRecordsOf(s.Owner) {
			if job := s.GetRequest().GetJob(); job != nil {
				job.JobYaml = runs.RedactJobFile(job.JobYaml)
			}
			if s.State == pb.JobState_JOB_STATE_FAILED {
				hide(&s.Reason)
			}
			for _, trial := range append(s.Trials, s.Best) {
				if trial != nil {
					hide(&trial.Error)
				}
			}
		}
	}
	return reply
}

// contents returns the jobs and searches in a response. Their elements may be nil.
func contents(reply any) ([]*pb.Job, []*pb.Search) {
	switch m := reply.(type) {
	case interface{ GetJob() *pb.Job }:
		return []*pb.Job{m.GetJob()}, nil
	case interface{ GetJobs() []*pb.Job }:
		return m.GetJobs(), nil
	case interface{ GetSearch() *pb.Search }:
		return nil, []*pb.Search{m.GetSearch()}
	case interface{ GetSearches() []*pb.Search }:
		return nil, m.GetSearches()
	}
	return nil, nil
}

func hide(explanation *string) {
	if *explanation != "" {
		*explanation = runs.HiddenReason
	}
}
