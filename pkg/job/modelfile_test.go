package job

import "testing"

func TestAnotherModelDoesNotStartFromTheModelFile(t *testing.T) {
	const text = "name: a\ndata: {train: t.csv, target: y}\nmodel: a.safetensors\n"
	for want, overrides := range map[string][]string{
		"a.safetensors": nil,
		"":              {"model=auto"},
		"b.safetensors": {"model=b.safetensors"},
		"c.safetensors": {"start.weights=c.safetensors", "model=auto"},
	} {
		spec, err := Decode("job.yaml", []byte(text), overrides)
		if err != nil {
			t.Fatal(overrides, err)
		}
		if spec.Start.Weights != want {
			t.Errorf("%v: start.weights is %q, want %q", overrides, spec.Start.Weights, want)
		}
	}
}
