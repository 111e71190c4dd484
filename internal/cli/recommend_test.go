package cli

import (
	"encoding/json"
	"fmt"
	"io"
	"math"
	"math/rand/v2"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/submission/jobfile"
	"github.com/lockstep-ml/lockstep/internal/testing/tier"
	"github.com/lockstep-ml/lockstep/internal/userio/outfile"
)

// inFolderWithRecommender changes to a new folder with purchases.csv, its job.yaml and the model m.safetensors.
// Five groups of customers buy from 30 items each. It returns the numbers of each customer's items.
func inFolderWithRecommender(t *testing.T) (bought [][]int) {
	t.Chdir(t.TempDir())
	random, table := rand.New(rand.NewPCG(1, 2)), "customer,item\n"
	for customer := range 150 {
		items := random.Perm(30)[:10]
		for i := range items {
			items[i] += customer % 5 * 30
			table += fmt.Sprintf("C%d,SKU%d\n", customer, items[i])
		}
		bought = append(bought, items)
	}
	trainRecommender(t, table)
	return bought
}

// trainRecommender writes purchases.csv, users.csv, job.yaml and the model m.safetensors.
func trainRecommender(t *testing.T, table string, args ...string) {
	write(t, "purchases.csv", table)
	write(t, "users.csv", "customer,region\nC0,north\nnobody,south\n")
	_, err := typed(t, append([]string{"init", "purchases.csv", "--user", "customer", "--item", "item", "--set", "data.refit=false", "--out", "job.yaml"}, args...)...)
	if err != nil {
		t.Fatal(err)
	}
	checked, err := jobfile.Check(t.Context(), &jobfile.File{Path: "job.yaml"})
	if err == nil {
		err = outfile.Replace("m.safetensors", func(w io.Writer) error { return trained(t, checked, 40).WriteSafetensors(w) })
	}
	if err != nil {
		t.Fatal(err)
	}
}

type recommended struct {
	User    string
	Popular bool
	Items   []struct {
		Item  string
		Score float64
	}
}

// numbers returns those of the customer and of the items.
func (r recommended) numbers() (customer int, items []int) {
	fmt.Sscanf(r.User, "C%d", &customer)
	items = make([]int, len(r.Items))
	for i, item := range r.Items {
		fmt.Sscanf(item.Item, "SKU%d", &items[i])
	}
	return customer, items
}

func recommendations(t *testing.T, args ...string) (all []recommended) {
	t.Helper()
	out, err := typed(t, append([]string{"predict", "m.safetensors", "--out", "out.json"}, args...)...)
	if err == nil {
		err = json.Unmarshal(contentOf(t, "out.json"), &all)
	}
	if err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	return all
}

func TestReordersAreRecommended(t *testing.T) {
	tier.From(t, tier.CI)
	t.Chdir(t.TempDir())
	random, table := rand.New(rand.NewPCG(1, 2)), "customer,item\n"
	var staples [][]int
	for customer := range 100 {
		staples = append(staples, random.Perm(60)[:4])
		for range 5 { // weeks
			for _, i := range random.Perm(4) {
				table += fmt.Sprintf("C%d,SKU%d\n", customer, staples[customer][i])
			}
		}
	}
	trainRecommender(t, table, "--set", "data.repeats=true")
	_, items := recommendations(t, "--records", "users.csv", "--top", "4")[0].numbers()
	if !slices.Equal(slices.Sorted(slices.Values(items)), slices.Sorted(slices.Values(staples[0]))) {
		t.Errorf("C0 buys %v, and gets %v", staples[0], items)
	}
	if e := typedJSON[struct{ Metrics map[string]float64 }](t, "eval", "m.safetensors", "--job", "job.yaml"); e.Metrics["recall_at_10"] < 0.9 {
		t.Errorf("eval has %v", e)
	}
}

func TestRecommendations(t *testing.T) {
	bought := inFolderWithRecommender(t)
	t.Run("new items, or popular ones", func(t *testing.T) {
		all := recommendations(t, "--records", "users.csv")
		_, items := all[0].numbers()
		if len(items) != 10 || all[0].Popular || slices.ContainsFunc(items, func(i int) bool { return i >= 30 || slices.Contains(bought[0], i) }) {
			t.Errorf("C0 has %v, and gets %v", bought[0], items)
		}
		buyers := make([]int, 150)
		for _, item := range slices.Concat(bought...) {
			buyers[item]++
		}
		_, items = all[1].numbers()
		if most := slices.Max(buyers); !all[1].Popular || buyers[items[0]] != most || math.Abs(all[1].Items[0].Score-float64(most)/1500) > 1e-6 {
			t.Errorf("a new user gets %v", all[1])
		}
	})
	t.Run("text has labels", func(t *testing.T) {
		want := `^line 2  user C0  items \(scores\):(  SKU\d+ \(0\.\d+\)){2}\nline 3  user nobody  popular items \(scores\):  SKU`
		if out := typedLine(t, "predict m.safetensors users.csv --top 2"); !regexp.MustCompile(want).MatchString(out) {
			t.Errorf("got\n%s\nwant %s", out, want)
		}
	})
	t.Run("metrics are those of the lists", func(t *testing.T) {
		var recall, ndcg float64
		for _, r := range recommendations(t, "--job", "job.yaml") {
			customer, items := r.numbers()
			for rank, item := range items {
				if at := slices.Index(bought[customer], item); at >= 8 {
					recall, ndcg = recall+0.5/150, ndcg+1/math.Log2(float64(rank+2))/(1+1/math.Log2(3))/150
				} else if at >= 0 {
					t.Errorf("%s has SKU%d", r.User, item)
				}
			}
		}
		e := typedJSON[struct{ Metrics, Naive map[string]float64 }](t, "eval", "m.safetensors", "--job", "job.yaml")
		if math.Abs(e.Metrics["recall_at_10"]-recall)+math.Abs(e.Metrics["ndcg_at_10"]-ndcg) > 1e-9 || recall < 3*e.Naive["recall_at_10"] || len(e.Naive) != 2 {
			t.Errorf("eval has %v; the lists have recall %v and nDCG %v", e, recall, ndcg)
		}
	})
	t.Run("serve", func(t *testing.T) {
		url, want := served(t, "m.safetensors"), recommendations(t, "--records", "users.csv", "--top", "3")[0]
		for _, body := range []string{`{"customer": "C0"}`, "customer\nC0\n"} {
			if got := fmt.Sprint(postRecords(t, url+"/predict?top=3", []byte(body)).Predictions[0]["items"]); strings.Count(got, "SKU") != 3 || !strings.Contains(got, fmt.Sprintf("item:%s score:%v", want.Items[2].Item, want.Items[2].Score)) {
				t.Errorf("%s gets %s, want %v", body, got, want)
			}
		}
		response, err := http.Post(url+"/v2/models/m/infer", "", strings.NewReader(`{"inputs": [{"name": "customer", "datatype": "BYTES", "shape": [1], "data": ["C0"]}]}`))
		if err != nil {
			t.Fatal(err)
		}
		defer response.Body.Close()
		if text, _ := io.ReadAll(response.Body); !strings.Contains(string(text), fmt.Sprintf(`[%q,%q,`, want.Items[0].Item, want.Items[1].Item)) {
			t.Errorf("infer gives %s, want %v", text, want)
		}
	})
	t.Run("a new user with the items of C0", func(t *testing.T) {
		table, items := "customer,item\n", []string{}
		for _, item := range bought[0] {
			table, items = table+fmt.Sprintf("N,SKU%d\n", item), append(items, fmt.Sprintf(`"SKU%d"`, item))
		}
		write(t, "new.csv", table)
		want, got := recommendations(t, "--records", "users.csv")[0], recommendations(t, "--records", "new.csv")
		if len(got) != 1 || got[0].Popular || !slices.Equal(got[0].Items, want.Items) {
			t.Errorf("predict gives %v, want %v", got, want)
		}
		url, list := served(t, "m.safetensors"), "["+strings.Join(items, ",")+"]"
		for _, c := range [][2]string{{"/predict", table}, {"/predict", `{"customer": "N", "item": ` + list + "}"},
			{"/v2/models/m/infer", `{"inputs": [{"name": "customer", "datatype": "BYTES", "shape": [10], "data": [` + strings.Repeat(`"N",`, 9) + `"N"]},
				{"name": "item", "datatype": "BYTES", "shape": [10], "data": ` + list + "}]}"}} {
			response, err := http.Post(url+c[0], "", strings.NewReader(c[1]))
			if err != nil {
				t.Fatal(err)
			}
			defer response.Body.Close()
			if text, _ := io.ReadAll(response.Body); !strings.Contains(string(text), fmt.Sprint(want.Items[0].Score)) {
				t.Errorf("%s gets %s, want %v", c[1], text, want)
			}
		}
	})
	write(t, "more.csv", string(contentOf(t, "purchases.csv"))+"C0,SKU999\n")
	for args, want := range map[string]string{
		"predict m.safetensors --records users.csv --format csv --top 1 --keep region":    "line,region,user,rank,item,score,popular,error\n2,north,C0,1,SKU",
		"predict m.safetensors --records users.csv":                                       `customer "nobody" is not in the training data`,
		"predict m.safetensors --records users.csv --out offers.csv":                      "wrote 2 predictions to offers.csv",
		"predict m.safetensors --records users.csv --top 101":                             "at most 100 items",
		"eval m.safetensors --job job.yaml":                                               "most popular items ndcg_at_10",
		"data job.yaml":                                                                   "always predicting the most popular items has ndcg_at_10",
		"explain m.safetensors --records users.csv":                                       "is a recommender",
		"export m.safetensors --onnx m.onnx":                                              "is a recommender",
		"init purchases.csv --user customer --item item":                                  "refit: true",
		"validate purchases.csv --user customer":                                          "need both --user and --item",
		"validate purchases.csv --user customer --item item --target item":                "cannot be combined with --target",
		"validate more.csv --user customer --item item --set start.weights=m.safetensors": "remove start.weights, and train from scratch",
	} {
		if out, err := typed(t, strings.Fields(args)...); !strings.Contains(fmt.Sprint(out, err), want) {
			t.Errorf("%s: %v\n%s\nwant %s", args, err, out, want)
		}
	}
}
