package coordinator

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"google.golang.org/grpc/status"

	"github.com/lockstep-ml/lockstep/internal/cluster"
	"github.com/lockstep-ml/lockstep/internal/storage/blobstore"
	"github.com/lockstep-ml/lockstep/internal/tracking/runs"
	"github.com/lockstep-ml/lockstep/pkg/coordinator/internal/auth"
	"github.com/lockstep-ml/lockstep/pkg/coordinator/internal/convert"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

const (
	// A worker may spend 2% of a job's training time on evaluating the finished model, but no less than minExamineTime
	// and no more than maxExamineTime.
	minExamineTime, maxExamineTime = 2 * time.Second, 20 * time.Second
	// loadTimeout is the extra time allowed for loading the model and the data before an evaluation.
	loadTimeout = 20 * time.Second
)

// Describe returns a description of a job's network and dataset. If the job has succeeded, the response also includes
// an evaluation of the model (its "examination"). A user who may not read the job's data gets only the network.
func (s *jobs) Describe(ctx context.Context, r *pb.DescribeRequest) (*pb.DescribeResponse, error) {
	l, err := s.leader()
	if err != nil {
		return nil, err
	}
	j, err := s.c.fsm.Job(r.JobId)
	if err != nil {
		return nil, s.c.toStatus(err)
	}
	d := &pb.DescribeResponse{}
	if d.About, err = s.c.files.Text(ctx, j.About, j.Texts.About); err != nil {
		d.Problem = err.Error()
	}
	seesData := auth.UserOf(ctx).SeesRecordsOf(j.Owner)
	if !seesData {
		d.About = runs.NetworkOnly(d.About)
	}
	if j.Phase != cluster.Succeeded {
		return d, nil
	}
	if !seesData {
		d.Examination = []byte(runs.HiddenExamination)
		return d, nil
	}
	if j.Abridged() {
		d.Problem = "the job was archived, or recovered from a worker, so only its model, job file and final results are kept"
		return d, nil
	}
	if j, err = s.c.files.LoadJob(ctx, j); err == nil {
		d.Examination, err = l.examine(ctx, j)
	}
	if err != nil {
		d.Problem = err.Error()
	}
	d.Examination = l.withLocations(ctx, j, d.Examination)
	return d, nil
}

// examine asks a worker to evaluate the finished model of a job, and returns the result as JSON. It tries the job's own
// workers first, because they already have the model and the data.
func (l *leader) examine(ctx context.Context, j *cluster.Job) ([]byte, error) {
	budget := min(max(j.EndedAt.Sub(j.StartedAt)/50, minExamineTime), maxExamineTime)
	ctx, cancel := context.WithTimeout(ctx, budget+loadTimeout)
	defer cancel()
	request := &pb.ExamineRequest{Job: convert.ToAssignment(j), BudgetMs: budget.Milliseconds(), ModelSha256: j.WeightsSHA, ModelBytes: j.Model.Size}
	if len(j.ModelParts) > 0 {
		request.Delta = blobstore.File(j.ModelParts[0]).Part()
	}
	var errs []error
	for _, m := range slices.Concat(l.sessions.Serving(j.Members, j.Labels), l.sessions.Sample(1, j.Labels, j.MinLevel)) {
		address := l.sessions.AddressOf(m.Worker)
		if address == "" {
			errs = append(errs, fmt.Errorf("worker %s is offline", m.Worker))
			continue
		}
		conn, err := l.c.connTo(m.Worker, address)
		if err == nil {
			var answer *pb.ExamineResponse
			answer, err = pb.NewInspectionClient(conn).Examine(ctx, request)
			if err == nil {
				return answer.GetExamination(), nil
			}
		}
		errs = append(errs, fmt.Errorf("worker %s: %s", m.Worker, status.Convert(err).Message()))
	}
	return nil, cmp.Or(errors.Join(errs...), errors.New("none of the workers that may have the job's data is online"))
}
