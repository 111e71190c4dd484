package intake

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/testing/hubtest"
	"github.com/lockstep-ml/lockstep/pkg/job"
	"github.com/lockstep-ml/lockstep/pkg/model"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// A worker knows only the index of each case. The coordinator adds the line and the fields to the cases of every list,
// also if several lists have the same record.
func TestLocateCompletesEveryCase(t *testing.T) {
	root, long := t.TempDir(), strings.Repeat("b", 3000)
	hubtest.Write(t, root, "t.csv", "note,y\na,1\n\n"+long+",2\n\"c\nc\",3\nd,4\n")
	const text = "name: j\ndata: {format: csv, train: t.csv, target: y, columns: {note: category}}\nmodel: [dense]\nloss: mse\noptimizer: adam\nepochs: 1\nglobal_batch: 4\nlanes: 1\n"
	op, err := submission(t.Context(), job.Reader{}, &pb.SubmitRequest{JobYaml: []byte(text), DataRoot: root}, nil)
	if err != nil {
		t.Fatal(err)
	}
	locate := func(examination string) ([]byte, error) {
		e := Examined{Examination: []byte(examination), Spec: op.Spec, Manifest: op.TrainManifest, Root: "/", Files: Files{Tree: root}}
		return locateTask(job.Reader{}).Do(t.Context(), e)
	}

	located, err := locate(`{"worst": [{"record": 3}], "examples": [{"record": 0}, {"record": 3}], "others": [{"worst": [{"record": 1}]}]}`)
	if err != nil {
		t.Fatal(err)
	}
	var found model.Examination
	if err := json.Unmarshal(located, &found); err != nil {
		t.Fatal(err)
	}
	var got []string
	for c := range found.Cases() {
		got = append(got, fmt.Sprint(c.Line, c.Fields))
	}
	want := []string{"7 [{note d}]", "4 [{note " + long[:1997] + "…}]", "2 [{note a}]", "7 [{note d}]"}
	if !slices.Equal(got, want) {
		t.Errorf("the cases are %.40q, want %.40q", got, want)
	}

	if _, err := locate(`{"worst": [{"record": 0}], "examples": [{"record": 4}]}`); err == nil || !strings.Contains(err.Error(), "have become shorter") {
		t.Errorf("a record beyond the end of the file gives the error %v", err)
	}
}
