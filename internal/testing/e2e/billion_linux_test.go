package e2e

import (
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/lockstep-ml/lockstep/internal/format/safetensors"
	"github.com/lockstep-ml/lockstep/internal/testing/hubtest"
)

// LoRA on a Llama of 1.24 billion parameters takes steps of 512 tokens within 6 GB, summed over the peaks of the
// coordinator, the worker and the CLI. The model is the same if the worker is killed after the first step.
func TestLoRAOnABillionParameters(t *testing.T) {
	if os.Getenv("LOCKSTEP_BILLION") == "" {
		t.Skip("takes minutes, and 10 GB of disk; run make test-billion")
	}
	dir := hubtest.Folder(t, "llama3")
	hubtest.Edit(t, dir, "tokenizer_config.json", map[string]any{"eos_token": "[SEP]"})
	writeLlama1B(t, dir)
	var text strings.Builder
	for i := range 2 * 512 {
		fmt.Fprintf(&text, "w%d ", 4+i*i%36)
	}
	hubtest.Write(t, dir, "text.txt", text.String())
	hubtest.Write(t, dir, "job.yaml", "name: llama\ndata: {format: language, train: text.txt, length: 512}\nmodel: {pretrained: ., mode: lora}\n"+
		"steps: 2\nglobal_batch: 1\nlanes: 1\ncheckpoint: {every: 1}\n")
	var hashes []string
	for _, kill := range []bool{false, true} {
		t.Run(fmt.Sprint("kill=", kill), func(t *testing.T) { hashes = append(hashes, trainLlama(t, filepath.Join(dir, "job.yaml"), kill)) })
	}
	if len(hashes) == 2 && hashes[0] != hashes[1] {
		t.Errorf("the model is %s without a kill, and %s with one", hashes[0], hashes[1])
	}
}

// trainLlama trains the job on a cluster of its own, checks the memory, and returns the hash of the model.
func trainLlama(t *testing.T, file string, kill bool) string {
	t.Setenv("LOCKSTEP_STALL_TIMEOUT", "30m") // a step may take minutes on a busy machine
	c := newCluster(t, 1, 1)
	submit := exec.Command(program("lockstep"), "submit", file, "--coordinators", c.addresses[0])
	said, err := submit.CombinedOutput()
	if t.Logf("%s", said); err != nil {
		t.Fatal(err)
	}
	jobs, err := c.client.Jobs(c.context())
	noError(t, err)
	var worker int64
	if kill {
		c.awaitFile("w1", "checkpoints", "*", "*.safetensors")
		worker = c.peak("w1")
		c.kill("w1")
		c.startWorker("w1")
	}
	c.awaitFile("w1", "models", "*.safetensors")
	job := c.finish(jobs[0].GetId())
	if kill && job.GetGeneration() < 2 {
		t.Error("the job ended before the kill")
	}
	worker = max(worker, c.peak("w1"))
	coordinator, cli := c.peak("c1"), submit.ProcessState.SysUsage().(*syscall.Rusage).Maxrss<<10
	t.Logf("peaks: worker %d MB, coordinator %d MB, CLI %d MB; model %s", worker/1e6, coordinator/1e6, cli/1e6, job.GetWeightsSha256())
	if sum := worker + coordinator + cli; sum > 6e9 {
		t.Errorf("the processes need %d MB, want at most 6000", sum/1e6)
	}
	return job.GetWeightsSha256()
}

// awaitFile waits for a file of a worker. Only the timeout of the test limits that, unless the worker ends.
func (c *cluster) awaitFile(id string, pattern ...string) {
	for ; ; time.Sleep(100 * time.Millisecond) {
		found, err := filepath.Glob(filepath.Join(c.dir, id, filepath.Join(pattern...)))
		if noError(c.t, err); len(found) > 0 {
			return
		}
		c.peak(id)
	}
}

// writeLlama1B gives the model in dir the shape of Llama-3.2-1B, and random bfloat16 weights.
func writeLlama1B(t *testing.T, dir string) {
	const vocabulary, width, inner, layers, kvWidth = 128256, 2048, 8192, 16, 8 * 64
	hubtest.Edit(t, dir, "config.json", map[string]any{"vocab_size": vocabulary, "hidden_size": width, "intermediate_size": inner, "num_hidden_layers": layers,
		"num_attention_heads": 32, "num_key_value_heads": 8, "head_dim": 64, "max_position_embeddings": 131072, "rms_norm_eps": 1e-5, "tie_word_embeddings": true, "dtype": "bfloat16",
		"rope_parameters": map[string]any{"rope_type": "llama3", "rope_theta": 500000, "factor": 32, "low_freq_factor": 1, "high_freq_factor": 4, "original_max_position_embeddings": 8192}})
	var tensors []safetensors.Tensor
	untouched := make([]uint16, vocabulary*width) // only its length is used, so it takes no memory
	add := func(name string, shape ...int) {
		n := 1
		for _, d := range shape {
			n *= d
		}
		tensors = append(tensors, safetensors.Tensor{Name: "model." + name + ".weight", Shape: shape, BF16: untouched[:n]})
	}
	add("embed_tokens", vocabulary, width)
	add("norm", width)
	for i := range layers {
		p := fmt.Sprintf("layers.%d.", i)
		add(p+"input_layernorm", width)
		add(p+"self_attn.q_proj", width, width)
		add(p+"self_attn.k_proj", kvWidth, width)
		add(p+"self_attn.v_proj", kvWidth, width)
		add(p+"self_attn.o_proj", width, width)
		add(p+"post_attention_layernorm", width)
		add(p+"mlp.gate_proj", inner, width)
		add(p+"mlp.up_proj", inner, width)
		add(p+"mlp.down_proj", width, inner)
	}
	header, tensors, err := safetensors.Header(tensors, nil)
	noError(t, err)
	file, err := os.Create(filepath.Join(dir, "model.safetensors"))
	noError(t, err)
	_, err = file.Write(header)
	noError(t, err)
	random := rand.NewPCG(1, 2)
	for _, tensor := range tensors {
		_, err := io.CopyN(file, randomBF16{random, len(tensor.Shape) == 1}, tensor.Bytes())
		noError(t, err)
	}
	noError(t, file.Close())
}

// randomBF16 is an endless stream of bfloat16 numbers: between 1 and 2 for a norm, otherwise of either
// sign and between 1/128 and 1/32.
type randomBF16 struct {
	random *rand.PCG
	norm   bool
}

func (r randomBF16) Read(p []byte) (int, error) {
	for i := 0; i+1 < len(p); i += 2 {
		bits := r.random.Uint64()
		if p[i], p[i+1] = byte(bits), byte(bits>>8)&0x80|0x3c; r.norm {
			p[i], p[i+1] = p[i]|0x80, 0x3f
		}
	}
	return len(p), nil
}
