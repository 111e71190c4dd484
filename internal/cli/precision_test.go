package cli

import (
	"path/filepath"
	"strings"
	"testing"
)

// untrainedInInt8 writes the initial model of a job in int8, and a job file that lacks the precision.
func untrainedInInt8(t *testing.T) (dir, job, path string) {
	t.Helper()
	dir, job, _ = untrained(t)
	text := strings.Replace(pricesJob, "model: [", "model: [{dense: 64}, {dense: {units: 64, lr_factor: 0}}, {dense: 64}, ", 1)
	write(t, job, text+"precision: int8\n")
	path = begin(t, job)
	write(t, job, text)
	return dir, job, path
}

// A model that was trained with --set precision=int8 stays in int8 when --job names its job file.
func TestPrecisionWithAJobFile(t *testing.T) {
	dir, job, path := untrainedInInt8(t)
	predict := func(args ...string) string {
		t.Helper()
		out, err := typed(t, append([]string{"predict", path, "--json"}, args...)...)
		if err != nil {
			t.Fatal(err)
		}
		return out
	}
	for _, records := range []string{"--data=train", "--records=" + filepath.Join(dir, "prices.csv")} {
		quantized := predict("--job", job, records, "--set", "precision=int8")
		exact := predict("--job", job, records, "--precision", "float32")
		if quantized == exact {
			t.Fatalf("%s: both precisions give %s", records, exact)
		}
		for _, flag := range []string{"--precision=", "--precision=int8"} {
			if got := predict("--job", job, records, flag); got != quantized {
				t.Errorf("%s %s gives\n%swant\n%s", records, flag, got, quantized)
			}
		}
	}
}

func TestExportSaysThatItIsNotQuantized(t *testing.T) {
	dir, _, path := untrainedInInt8(t)
	for precision, want := range map[string]bool{"": true, "int8": true, "float32": false} {
		out, err := typed(t, "export", path, "--onnx", filepath.Join(dir, "m.onnx"), "--precision", precision)
		if err != nil || strings.Contains(out, "original weights") != want {
			t.Errorf("--precision %q printed %q, %v", precision, out, err)
		}
	}
}

func TestMisusedPrecisionFlag(t *testing.T) {
	for args, want := range map[string]string{
		"predict absent.safetensors --precision fp16": `"--precision" flag: expected float32 or int8`,
		"train job.yaml --precision int8":             "`--set precision=int8`",
	} {
		if _, err := typed(t, strings.Fields(args)...); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("lockstep %s: error %v, want %q", args, err, want)
		}
	}
}
