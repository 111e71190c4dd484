package coordinator

import (
	"encoding/json"
	"testing"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/lockstep-ml/lockstep/internal/transport/secure"
	"github.com/lockstep-ml/lockstep/pkg/cluster"
	"github.com/lockstep-ml/lockstep/pkg/coordinator/internal/auth"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

func TestARecommenderIsAsPrivateAsItsRecords(t *testing.T) {
	for _, fit := range []shard.Fit{{}, {Interactions: &shard.Interactions{Histories: []byte("items")}}} {
		manifest, err := json.Marshal(&shard.Manifest{Fit: fit})
		if err != nil {
			t.Fatal(err)
		}
		j := &cluster.Job{ID: "shop-1", Owner: "sue", TrainManifest: manifest}
		for who, private := range map[auth.Caller]bool{{Role: secure.View, Name: "eve"}: true, {Role: secure.Submit, Name: "ben"}: true,
			{Role: secure.Submit, Name: "sue"}: false, {Role: secure.Admin, Name: "ada"}: false, {Role: secure.Machine, Name: ""}: false} {
			if err := who.CheckModel(j); (status.Code(err) == codes.PermissionDenied) != (private && fit.Interactions != nil) {
				t.Errorf("%s asks for a model with %+v: %v", who.Name, fit.Interactions, err)
			}
		}
	}
}
