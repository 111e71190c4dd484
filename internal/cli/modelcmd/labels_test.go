package modelcmd

import (
	"bytes"
	"encoding/json"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/lockstep-ml/lockstep/pkg/model"
)

func TestPrintLabels(t *testing.T) {
	mean := model.LabelScore{Precision: 0.5, Recall: 0.25, F1: 1.0 / 3, Support: 4}
	joy := mean
	joy.Label = model.Label{Name: "joy", Threshold: 0.2}
	report := &model.LabelReport{Labels: []model.LabelScore{joy}, Micro: mean, Macro: mean}

	var out bytes.Buffer
	if err := printLabels(&out, report); err != nil {
		t.Fatal(err)
	}
	want := `label       precision  recall  f1      support  threshold
joy         0.5000     0.2500  0.3333  4        0.2
micro mean  0.5000     0.2500  0.3333  4        -
macro mean  0.5000     0.2500  0.3333  4        -
`
	if diff := cmp.Diff(want, out.String()); diff != "" {
		t.Errorf("(-want +got)\n%s", diff)
	}

	text, err := json.Marshal(evaluationView{labelsView: viewLabels(report)})
	if err != nil || !strings.Contains(string(text), `"labels":[{"label":"joy","threshold":0.2,"precision":0.5,`) {
		t.Errorf("got %s and the error %v", text, err)
	}
}
