package worker

import (
	"encoding/json"
	"reflect"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/jobinput/startmodel"
	"github.com/lockstep-ml/lockstep/internal/models/delta"
	"github.com/lockstep-ml/lockstep/internal/task/heldout"
	"github.com/lockstep-ml/lockstep/pkg/model"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// The coordinator would give up long before a worker has hashed and read the weights of a large model.
func TestScoredAnswersNeedNeitherWeightsNorData(t *testing.T) {
	w := newWorker(t)
	if _, _, err := w.disk.SaveModel("chats-1", map[string]string{startmodel.MetaProvenance: `{"held_out": {"answers": {"answers": 12}}}`}, nil, delta.Sources{}); err != nil {
		t.Fatal(err)
	}
	want := &heldout.Answers{Answers: 12, Changed: []heldout.Change{{Start: "no", Model: "yes"}}}
	w.changed.Add("chats-1", want.Changed)
	text, err := w.examine(t.Context(), &pb.ExamineRequest{Job: &pb.Assignment{JobId: "chats-1"}})
	var got model.Examination
	if err != nil || json.Unmarshal(text, &got) != nil || !reflect.DeepEqual(got.Answers, want) {
		t.Errorf("examination %s, %v; want the answers %+v", text, err, want)
	}
}
