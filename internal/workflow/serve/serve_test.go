package serve

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/jobs/prepare"
	"github.com/lockstep-ml/lockstep/internal/testing/hubtest"
	"github.com/lockstep-ml/lockstep/pkg/model"
)

const (
	flats   = "../../../pkg/model/testdata/flats.safetensors"
	fruit   = "../../../pkg/model/testdata/fruit.safetensors"
	proverb = "../../../pkg/model/testdata/proverb.safetensors"
	resnet  = "../../models/pretrained/testdata/timm-resnet"
	photo   = "../../models/pretrained/testdata/photo.png"

	flat  = `[{"area": 50, "city": "Bern", "age": 10}]`
	apple = `[{"weight": 180, "width": 8}]`
)

// chatModel returns the folder of a random language model with a token per letter.
func chatModel(t *testing.T) string {
	dir := t.TempDir()
	for _, from := range []string{"models/pretrained/testdata/qwen2", "data/dataset/testdata/letters"} {
		must(t, os.CopyFS(dir, os.DirFS("../../"+from)))
	}
	return dir
}

// embeddingModel returns the folder of a random BERT without a head.
func embeddingModel(t *testing.T) string {
	dir := hubtest.Folder(t, "bert")
	hubtest.Edit(t, dir, "config.json", map[string]any{"architectures": []string{"BertModel"}})
	return dir
}

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func read(t *testing.T, path string) string {
	t.Helper()
	content, err := os.ReadFile(path)
	must(t, err)
	return string(content)
}

// start returns a server of a model file or folder, with the name "m" and one thread.
func start(t testing.TB, path string, edits ...func(*Config)) *Server {
	t.Helper()
	conf := Config{Name: "m", Threads: 1, Limits: Limits{Body: 1 << 20, Records: 1000, Queue: 64}, Log: log.New(io.Discard, "", 0)}
	conf.Open = func(ctx context.Context) (*model.Model, error) {
		if filepath.Ext(path) == ".safetensors" {
			return model.Open(path, model.Options{Threads: 1})
		}
		return model.OpenPretrained(ctx, prepare.Use{Model: path}, model.Options{Threads: 1})
	}
	for _, edit := range edits {
		edit(&conf)
	}
	s, err := New(t.Context(), conf)
	must(t, err)
	t.Cleanup(s.Close)
	return s
}

// send makes a POST request, or a GET request if the body is empty. header has names and values in turn.
func send(s *Server, path, body string, header ...string) *httptest.ResponseRecorder {
	return sendWithin(context.Background(), s, path, body, header...)
}

func sendWithin(ctx context.Context, s *Server, path, body string, header ...string) *httptest.ResponseRecorder {
	method := http.MethodPost
	if body == "" {
		method = http.MethodGet
	}
	r, w := httptest.NewRequestWithContext(ctx, method, "http://localhost"+path, strings.NewReader(body)), httptest.NewRecorder()
	for i := 0; i < len(header); i += 2 {
		r.Header.Set(header[i], header[i+1])
	}
	if host := r.Header.Get("Host"); host != "" {
		r.Host = host
	}
	s.ServeHTTP(w, r)
	return w
}

// decoded returns the JSON of a response that must be successful.
func decoded[T any](t *testing.T, w *httptest.ResponseRecorder) (v T) {
	t.Helper()
	if err := json.Unmarshal(w.Body.Bytes(), &v); err != nil || w.Code != http.StatusOK {
		t.Fatalf("%d %s: %v", w.Code, w.Body, err)
	}
	return v
}

func TestBadRequestsNameTheField(t *testing.T) {
	table := start(t, flats, func(c *Config) { c.Body, c.Records = 1000, 3 })
	images, chat, embed := start(t, resnet), start(t, chatModel(t)), start(t, embeddingModel(t))
	const infer, hello = "/v2/models/m/infer", `{"messages": [{"role": "user", "content": "a"}], `
	tensors := func(area string) string {
		return `{"inputs": [{"name": "city", "datatype": "BYTES", "shape": [1], "data": ["Bern"]},
			{"name": "age", "datatype": "INT32", "shape": [1], "data": [1]}, {"name": "area", ` + area + `}]}`
	}
	for _, c := range []struct {
		server     *Server
		path, body string
		status     int
		says       string
	}{
		{table, "/predict", `[{"area": "big", "city": "Bern", "age": 1}]`, 422, `record 0: column \"area\"`},
		{table, "/predict", `[{"aera": 1, "city": "Bern", "age": 1}]`, 422, `no column \"area\"`},
		{table, "/predict", `[{"area": {}, "city": "Bern", "age": 1}]`, 422, `column \"area\"`},
		{table, "/predict", `[{"area": 1e999, "city": "Bern", "age": 1}]`, 422, `column \"area\"`},
		{table, "/predict", "area,city,age\n1,Bern,1\n1,Oslo,1\n", 422, `line 3: column \"city\"`},
		{table, "/predict", "area,city\n1,Bern\n", 422, `\"age\"`},
		{table, "/predict", `{"area": "big", "city": "Bern", "age": 1}`, 422, `"error":"column \"area\"`},
		{table, "/predict", `[[1, 2, 3]]`, 400, "record 0: expected an object with the columns area, city, age"},
		{table, "/predict", `[{"area": 1,}]`, 400, "not valid JSON at byte 13"},
		{table, "/predict", `{"area": 1} {}`, 400, "more than one"},
		{table, "/predict", " ", 400, "body: the request is empty"},
		{table, "/predict", "\x1f\x8b\x08\x00", 415, "uncompressed"},
		{table, "/predict", "area,city,age\n" + strings.Repeat("1,Bern,1\n", 4), 413, "--max-records"},
		{table, "/predict", "[{},{},{},{}]", 413, "--max-records"},
		{table, "/predict", strings.Repeat(" ", 1001), 413, "--max-body-mib"},
		{table, "/predict?top=0", flat, 400, "top:"},
		{table, "/predict?keep=aera", flat, 400, `keep: no record has the column \"aera\"`},
		{table, "/predict", "\x28\xb5\x2f\xfd", 415, "uncompressed"},
		{table, "/predict", "PAR1\x15", 415, "uncompressed"},
		{embed, "/predict?keep=id", `["w4"]`, 400, "keep:"},
		{table, "/predict?file=a", flat, 400, "file:"},
		{table, "/v2/models/other/infer", "{}", 404, "model:"},
		{table, "/v2/models/m/versions/1", "", 404, "version:"},
		{table, infer, `{"inputs": []}`, 400, `input \"area\": this input is missing`},
		{table, infer, `{"inputs": 1}`, 400, "inputs: the value is a JSON number; expected an array"},
		{table, infer, `{"outputs": [{"name": "y"}]}`, 400, `no output \"y\"; it has values`},
		{table, infer, tensors(`"datatype": "FP32", "shape": [2], "data": [1, 2]`), 400, `input \"area\": the tensor has 2 records`},
		{table, infer, tensors(`"datatype": "FP32", "shape": [1], "data": [1, 2]`), 400, `input \"area\": the tensor has 2 elements`},
		{table, infer, tensors(`"datatype": "FP32", "shape": [-1], "data": []`), 400, `input \"area\": the tensor's shape [-1]`},
		{table, infer, tensors(`"datatype": "FP8", "shape": [1], "data": [1]`), 400, `input \"area\": the tensor has the datatype`},
		{table, infer, tensors(`"datatype": "FP32", "shape": [1], "parameters": {"binary_data_size": 4}`), 400, "binary_data_size"},
		{table, infer, tensors(`"datatype": "BYTES", "shape": [1], "data": ["big"]`), 422, `column \"area\"`},
		{table, "/v1/embeddings", "{}", 400, `"param":"model"`},
		{table, "/v1/chat/completions", "{}", 400, `"param":"model"`},
		{images, "/predict", "no image", 422, "record 0"},
		{images, "/predict", fmt.Sprintf("[%q]", photo), 400, "record 0: expected an image"},
		{images, "/predict", read(t, photo)[:200], 422, "record 0"},
		{images, infer, `{"inputs": [{"name": "image", "datatype": "FP32", "shape": [1, 3, 40, 40], "data": []}]}`, 400, "UINT8"},
		{embed, "/v1/embeddings", `{"input": [1, 2]}`, 400, `"param":"input"`},
		{embed, "/v1/embeddings", `{"input": "w4", "dimensions": 2}`, 400, `"param":"dimensions"`},
		{embed, "/v1/embeddings", `{"input": "w4", "model": "other"}`, 404, `"param":"model"`},
		{chat, "/predict", flat, 400, "/v1/chat/completions"},
		{chat, "/v1/chat/completions", `{"messages": [{"role": "function"}]}`, 400, `"param":"messages[0].role"`},
		{chat, "/v1/chat/completions", `{"messages": [{"role": "user", "content": [{}]}]}`, 400, `"param":"messages[0].content"`},
		{chat, "/v1/chat/completions", `{"messages": [{"role": "user", "content": "` + strings.Repeat("a", 999) + `"}]}`, 400, "shorten it"},
		{chat, "/v1/chat/completions", hello + `"max_tokens": 0}`, 400, `"param":"max_tokens"`},
		{chat, "/v1/chat/completions", hello + `"temperature": "hot"}`, 400, `"param":"temperature"`},
		{chat, "/v1/chat/completions", hello + `"n": 2, "stream": true}`, 400, `"param":"n"`},
		{chat, "/v1/chat/completions", hello + `"stop": [1]}`, 400, `"param":"stop"`},
	} {
		if w := send(c.server, c.path, c.body); w.Code != c.status || !strings.Contains(w.Body.String(), c.says) {
			t.Errorf("%s %.80q: %d %s; want %d %s", c.path, c.body, w.Code, w.Body, c.status, c.says)
		}
	}
	if n := table.buffered.Load() + table.admitted.Load(); n != 0 {
		t.Errorf("refused requests still hold %d bytes and places", n)
	}
}

// Encoders are reused, but the units in one request must not decide what another may have.
func TestRequestsAreIndependent(t *testing.T) {
	s := start(t, flats)
	for _, area := range []string{`"50 %"`, `50`, `"50 %"`, `"50 €"`, `"$50"`} {
		decoded[any](t, send(s, "/predict", `{"area": `+area+`, "city": "Bern", "age": 10}`))
	}
}

func TestCSVThatBeginsLikeAnotherFormat(t *testing.T) {
	s := start(t, flats)
	for _, first := range []string{"BMI", "ID3", "PAR1", "OTTO"} {
		decoded[any](t, send(s, "/predict", first+",area,city,age\n1,50,Bern,10\n"))
	}
}

func TestAccess(t *testing.T) {
	open := start(t, flats, func(c *Config) { c.Hosts = []string{"models.test"} })
	private := start(t, flats, func(c *Config) { c.Token = "secret" })
	for _, c := range []struct {
		server     *Server
		path, body string
		header     []string
		status     int
	}{
		{open, "/predict", flat, []string{"Host", "other.test"}, 421},
		{open, "/predict", flat, []string{"Host", "models.test:8080"}, 200},
		{open, "/predict", flat, []string{"Sec-Fetch-Site", "cross-site"}, 403},
		{open, "/predict", flat, []string{"Content-Encoding", "gzip"}, 415},
		{private, "/predict", flat, nil, 401},
		{private, "/predict", flat, []string{"Authorization", "Bearer secre"}, 401},
		{private, "/predict", flat, []string{"Authorization", "Bearer secret", "Host", "other.test"}, 200},
		{private, "/model", "", nil, 401},
		{private, "/metrics", "", nil, 401},
		{private, "/v1/models", "", nil, 401},
		{private, "/v2/models/m", "", nil, 401},
		{private, "/readyz", "", nil, 200},
		{private, "/v2/health/live", "", nil, 200},
		{private, "/", "", nil, 200},
		{private, "/style.css", "", nil, 200},
	} {
		if w := send(c.server, c.path, c.body, c.header...); w.Code != c.status {
			t.Errorf("%s %v: %d %s; want %d", c.path, c.header, w.Code, w.Body, c.status)
		}
	}
}

func TestMetrics(t *testing.T) {
	s := start(t, flats)
	hash := send(s, "/predict", flat).Header().Get(hashHeader)
	send(s, "/predict", "[1]")
	got := send(s, "/metrics", "").Body.String()
	for _, want := range []string{
		`lockstep_serve_request_duration_seconds_count{code="200",route="/predict"} 1`,
		`lockstep_serve_request_duration_seconds_count{code="400",route="/predict"} 1`,
		`lockstep_serve_batch_records_sum 1`,
		`lockstep_serve_model_info{name="m",weights_sha256="` + hash + `"} 1`,
	} {
		if len(hash) != 64 || !strings.Contains(got, want) {
			t.Errorf("no %s", want)
		}
	}
}

// Binary tensors give the bits of /predict, and NaN is a missing value.
func TestBinaryTensors(t *testing.T) {
	s := start(t, flats)
	want := decoded[struct{ Predictions []struct{ Values []float64 } }](t, send(s, "/predict", `[{"area": 50, "city": "Bern", "age": null}]`))
	header := `{"parameters": {"binary_data_output": true}, "inputs": [
		{"name": "area", "datatype": "INT16", "shape": [1, 1], "parameters": {"binary_data_size": 2}},
		{"name": "city", "datatype": "BYTES", "shape": [1], "parameters": {"binary_data_size": 8}},
		{"name": "age", "datatype": "FP32", "shape": [1], "parameters": {"binary_data_size": 4}}]}`
	post := func(city string) *httptest.ResponseRecorder {
		return send(s, "/v2/models/m/infer", header+"\x32\x00"+city+"\x00\x00\xc0\x7f", jsonLengthHeader, fmt.Sprint(len(header)))
	}
	raw := (&tensor{Data: []any{want.Predictions[0].Values[0]}}).moveData(nil)
	if w := post("\x04\x00\x00\x00Bern"); !bytes.HasSuffix(w.Body.Bytes(), raw) || w.Header().Get(jsonLengthHeader) != fmt.Sprint(w.Body.Len()-8) {
		t.Errorf("%d %q, want the data %q", w.Code, w.Body, raw)
	}
	if w := post("\xff\xff\xff\xffBern"); w.Code != 400 {
		t.Errorf("a string beyond the body: %d %s", w.Code, w.Body)
	}
}

func TestStopSequencesSpanTokens(t *testing.T) {
	s := start(t, proverb)
	for stop, want := range map[string]string{`"light"`: " make  stop", `["work!", "k."]`: " make light wor stop", `"hands!"`: " make light work. many ha length"} {
		got := decoded[struct {
			Choices []struct {
				Text   string
				Reason string `json:"finish_reason"`
			}
		}](t, send(s, "/v1/completions", `{"prompt": "many hands", "temperature": 0, "max_tokens": 25, "stop": `+stop+`}`)).Choices[0]
		if got.Text+" "+got.Reason != want {
			t.Errorf("stop %s: %+v, want %q", stop, got, want)
		}
	}
}

// A chat gives the text of the model, whether it is streamed or not.
func TestChat(t *testing.T) {
	s := start(t, chatModel(t))
	want, err := s.current.Generate("ab", 9, model.Choice{Temperature: 1, Seed: 3})
	must(t, err)
	type response struct {
		Choices []struct{ Message, Delta struct{ Content string } }
	}
	request := `{"messages": [{"role": "user", "content": [{"type": "text", "text": "ab"}]}], "seed": 3, "max_tokens": 9, "stream": `
	whole, streamed := decoded[response](t, send(s, "/v1/chat/completions", request+"false}")).Choices[0].Message.Content, ""
	events, done := strings.CutSuffix(send(s, "/v1/chat/completions", request+"true}").Body.String(), "\n\ndata: [DONE]\n\n")
	for event := range strings.SplitSeq(events, "\n\n") {
		var chunk response
		must(t, json.Unmarshal([]byte(strings.TrimPrefix(event, "data: ")), &chunk))
		streamed += chunk.Choices[0].Delta.Content
	}
	if want == "" || whole != want || streamed != want || !done {
		t.Errorf("%q, streamed %q, want %q", whole, streamed, want)
	}
}

func TestInputTypeChoosesThePrompt(t *testing.T) {
	dir := embeddingModel(t)
	hubtest.Write(t, dir, "modules.json", `[{"type": "Transformer"}, {"type": "Pooling", "path": "1"}]`)
	hubtest.Write(t, dir, "1/config.json", `{"pooling_mode": "mean"}`)
	hubtest.Write(t, dir, "config_sentence_transformers.json", `{"prompts": {"query": "w5 ", "document": "w6 "}}`)
	s := start(t, dir)
	embed := func(fields string) string {
		return fmt.Sprint(decoded[struct{ Data []any }](t, send(s, "/v1/embeddings", "{"+fields+"}")).Data)
	}
	for name, text := range map[string]string{"query": "w5 w4", "document": "w6 w4", "passage": "w6 w4", "default": "w4"} {
		if got, want := embed(`"input": "w4", "input_type": "`+name+`"`), embed(`"input": "`+text+`"`); got != want || (got == embed(`"input": "w4"`)) != (name == "default") {
			t.Errorf("%s: %s, want %s", name, got, want)
		}
	}
	hubtest.Edit(t, dir, "1/config.json", map[string]any{"include_prompt": false})
	for name, s := range map[string]*Server{"title": s, "query": start(t, dir)} {
		if w := send(s, "/v1/embeddings", `{"input": "w4", "input_type": "`+name+`"}`); w.Code != 400 || !strings.Contains(w.Body.String(), `"param":"input_type"`) {
			t.Errorf("%s: %d %s", name, w.Code, w.Body)
		}
	}
}
