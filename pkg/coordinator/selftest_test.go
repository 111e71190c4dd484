package coordinator

import (
	"errors"
	"strings"
	"testing"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/lockstep-ml/lockstep/pkg/coordinator/internal/jobcheck"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

func TestFailedSelfTestPreparesOnlyForThisMachine(t *testing.T) {
	failing := func() error { return errors.New("wrong JPEG") }
	at := func(listen, advertise string, selfTest func() error) *Coordinator {
		return &Coordinator{conf: Config{ID: "c1", Listen: listen, Advertise: advertise, selfTest: selfTest}.withDefaults()}
	}

	for _, c := range []*Coordinator{at("127.0.0.1:7000", "", failing), at(":7000", "c1:7000", nil)} {
		if err := c.newChecker().MayPrepare(); err != nil {
			t.Errorf("on %s: %v", c.conf.Listen, err)
		}
	}

	for _, c := range []*Coordinator{at(":7000", "localhost:7000", failing), at("127.0.0.1:7000", "proxy:7000", failing)} {
		_, err := c.newChecker().Receive(t.Context(), &pb.SubmitRequest{})
		// With InvalidArgument, a search would count its trial as failed.
		if err = jobcheck.Refusal(err); status.Code(err) != codes.Internal || !strings.Contains(err.Error(), "self-test failed: wrong JPEG") {
			t.Errorf("on %s: got %v, want a refusal with its cause", c.conf.Listen, err)
		}
	}
}
