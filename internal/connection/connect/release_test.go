package connect

import (
	"context"
	"errors"
	"strings"
	"testing"

	"google.golang.org/grpc/codes"

	"github.com/lockstep-ml/lockstep/internal/base/buildinfo"
	"github.com/lockstep-ml/lockstep/pkg/client"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

func TestARefusalNamesAnOlderLeader(t *testing.T) {
	refusal := &client.Error{Code: codes.InvalidArgument, Message: `unknown field "edition"`}
	for version, named := range map[string]bool{"0.7": true, buildinfo.Number: false} {
		list := func(context.Context) (*pb.NodesResponse, error) {
			return &pb.NodesResponse{Coordinators: []*pb.Coordinator{{Version: "0.7"}, {Leader: true, Version: version}}}, nil
		}

		err := HintOlderLeader(t.Context(), list, refusal)
		if !errors.Is(err, refusal) || strings.Contains(err.Error(), "upgrade") != named {
			t.Errorf("with a leader of %s: %v", version, err)
		}
	}
}
