package bench

import (
	"context"
	"os/exec"
	"strings"
	"testing"
	"time"
)

// program stands in for the other program: every model has the given number of parameters
// and trains 100 records per second, or 200 if compiled.
func program(parameters string) func(context.Context) *exec.Cmd {
	return func(ctx context.Context) *exec.Cmd {
		return exec.CommandContext(ctx, "sh", "-c", `while read -r line; do case $line in
			model*) echo ok `+parameters+`;;
			"mode eager") rate=100; echo ok;;
			"mode compiled") rate=200; echo ok;;
			*) echo $rate;;
			esac; done`)
	}
}

func TestTorch(t *testing.T) {
	o := TorchOptions{Command: program("669706"), Models: []string{"mlp"}, Runs: 1, RunTime: time.Nanosecond}
	var got []TorchResult
	if err := Torch(t.Context(), o, func(r any) { got = append(got, r.(TorchResult)) }); err != nil {
		t.Fatal(err)
	}
	if len(got) != 1 {
		t.Fatalf("%+v", got)
	}
	r := got[0]
	if r.Model != "mlp" || r.Batch != 128 || r.Torch != 100 || r.Compiled != 200 || r.FastToTorch != r.Fast/200 || r.ExactToTorch != r.Exact/200 || r.ExactToFast != r.Exact/r.Fast {
		t.Errorf("%+v", r)
	}
}

func TestTorchRefuses(t *testing.T) {
	o := TorchOptions{Command: program("1"), Models: []string{"mlp"}}
	if err := Torch(t.Context(), o, nil); err == nil || !strings.Contains(err.Error(), `answered "ok 1" to "model mlp"`) {
		t.Errorf("another network: %v", err)
	}
	o.Models = []string{"vgg"}
	if err := Torch(t.Context(), o, nil); err == nil || !strings.Contains(err.Error(), `model "vgg"`) {
		t.Errorf("unknown network: %v", err)
	}
}
