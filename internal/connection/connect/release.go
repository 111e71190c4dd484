package connect

import (
	"context"
	"errors"
	"fmt"

	"google.golang.org/grpc/codes"

	"github.com/lockstep-ml/lockstep/internal/base/buildinfo"
	"github.com/lockstep-ml/lockstep/internal/userio/usererr"
	"github.com/lockstep-ml/lockstep/pkg/client"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// HintOlderLeader adds a hint to upgrade the coordinators if the leader rejected a job as invalid and runs an older
// release. This program has already accepted the job, so the job may use a feature that the leader lacks. Other errors
// are returned unchanged.
func HintOlderLeader(ctx context.Context, list func(context.Context) (*pb.NodesResponse, error), err error) error {
	refusal, ok := errors.AsType[*client.Error](err)
	if !ok || refusal.Code != codes.InvalidArgument || refusal.DataMissing {
		return err
	}

	if leader := OlderLeader(ctx, list); leader != nil {
		return usererr.Hint(err, fmt.Sprintf("the leader %s runs lockstep %s; if the job uses something new in %s, upgrade all coordinators",
			leader.GetId(), leader.GetVersion(), buildinfo.Number))
	}
	return err
}

// OlderLeader returns the cluster's leader if it runs an earlier release than this program. Otherwise it returns nil.
func OlderLeader(ctx context.Context, list func(context.Context) (*pb.NodesResponse, error)) *pb.Coordinator {
	ctx, cancel := context.WithTimeout(ctx, AnswerTimeout)
	defer cancel()

	nodes, _ := list(ctx) // Ignore the error: without a response, the loop finds no older leader.
	for _, c := range nodes.GetCoordinators() {
		if c.GetLeader() && buildinfo.CompareReleases(c.GetVersion(), buildinfo.Number) < 0 {
			return c
		}
	}
	return nil
}
