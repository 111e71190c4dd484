package job

import (
	"strings"
	"testing"
)

func TestANewerEditionIsTheOnlyProblem(t *testing.T) {
	_, err := Decode("job.yaml", []byte("edition: 99\nnovelty: true\n"), nil)
	if err == nil || !strings.Contains(err.Error(), "install a newer release") || strings.Contains(err.Error(), "novelty") {
		t.Errorf("got %v", err)
	}
}
