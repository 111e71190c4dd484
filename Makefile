# Targets for developers. Plain `make` lists those whose description begins with two hash signs.
.DEFAULT_GOAL := help
SHELL := /bin/sh

VERSION ?= $(shell deploy/version.sh)
LDFLAGS := -s -w -X github.com/lockstep-ml/lockstep/internal/base/buildinfo.version=$(VERSION)
# docker compose v2 if installed, otherwise docker-compose
COMPOSE ?= $(shell docker compose version >/dev/null 2>&1 && echo docker compose || echo docker-compose)
CHROMIUM ?= chromium
# turns names of files into their packages
PACKAGES = sed -E 's|^|./|; s|/[^/]*$$||' | sort -u
# the packages that start goroutines, and some that their callers use concurrently
RACE = ./internal/perf/timeline ./internal/connection/home ./internal/history/resume ./internal/history/runlog ./internal/web \
	./pkg/allreduce/... ./pkg/coordinator/... ./pkg/lockstep ./pkg/model ./internal/tokenizer \
	$(shell git grep --untracked -lE '^\s*go [a-z]|\.Go[^A-Za-z0-9]|AfterFunc' '*.go' ':!*_test.go' ':!*/testdata/*' ':!internal/gen' ':!internal/testing/browser' | $(PACKAGES))
# the files and the names of the tests that mention tier.CI; all others do the same as in the quick tier
CI_FILES = git grep --untracked -lF tier.CI '*_test.go' ':!internal/testing/arch'
CI_TESTS = awk -F '[ (]' '/^func / { name = $$2 } /tier\.CI/ && name ~ /^Test/ { print name }' $$($(CI_FILES)) | sort -u | paste -sd '|' -
TEST_ALL := LOCKSTEP_TIER=all go test

.PHONY: help help-all build dist test test-hub test-billion race e2e simulate chaos browser generate record lint bench bench-gloo bench-forecast bench-recommend bench-tune bench-slow test-arm64 test-avx512 image up down destroy clean

help:
	@awk -F ':[^#]*## ' '/^[a-z0-9-]+:[^#]*## / { printf "  make %-9s %s\n", $$1, $$2 }' $(MAKEFILE_LIST)

help-all: ## list also the targets for benchmarks, long tests and releases
	@awk -F ':[^#]*#+ ' '/^[a-z0-9-]+:[^#]*#+ / { printf "  make %-20s %s\n", $$1, $$2 }' $(MAKEFILE_LIST) | sort

build: ## build static binaries of lockstep, coordinator and worker in bin/
	CGO_ENABLED=0 go build -trimpath -ldflags '$(LDFLAGS)' -o bin/ ./cmd/...

dist: ## make archives, wheels and Debian packages for all platforms in dist/release (GNU tar, zip, dpkg-deb, Python 3.14)
	deploy/dist.sh

.PHONY: test-wheel same-hashes publish
test-wheel: # install this platform's wheel from dist/release, time it to the first model, and write the demo's hash to dist/hashes
	$(or $(PYTHON),python3) .ci/wheel.py dist/release --hashes dist/hashes

same-hashes: # check that dist/hashes has one hash from COUNT=2 platforms
	@grep -r . dist/hashes
	@test "$$(ls dist/hashes | wc -l)" -eq $(or $(COUNT),2) && test "$$(sort -u dist/hashes/* | wc -l)" -eq 1

publish: # publish dist/release and the image for the tag of this commit (gh, docker)
	deploy/publish.sh

.PHONY: docs check
docs: ## build the manual as a site in dist/site, and check its links (Python 3.14)
	docs/site.sh

check: ## find most faults in minutes, before a commit: the quick steps of .ci/run (protoc, Python 3.14)
	.ci/run format generated lint python docs
	go test ./...

test: ## run the quick tier of the tests
	go test ./...

test-hub: # compare real models from the Hugging Face Hub with transformers and timm; downloads about 800 MB once
	$(TEST_ALL) -count=1 -timeout 20m -run '^TestHub' ./internal/tokenizer ./internal/models/pretrained ./pkg/model

race: ## test the concurrent packages under the race detector
	CGO_ENABLED=1 GORACE=atexit_sleep_ms=0 go test -race -gcflags=all=-dwarf=false -timeout 3h $(RACEFLAGS) $(RACE)

e2e: ## run what the tier ci adds to the quick one: real and simulated clusters, larger samples, the data of all releases
	LOCKSTEP_TIER=ci go test -count=1 -timeout 60m -parallel 4 -run "^($$($(CI_TESTS)))\$$" $$($(CI_FILES) | $(PACKAGES))

test-billion: # train LoRA on a Llama of a billion parameters within 6 GB, with a kill (Linux)
	$(TEST_ALL) -count=1 -v -timeout 30m -run LoRAOnABillion ./internal/testing/e2e

.PHONY: test-full-model
test-full-model: # fully fine-tune SmolLM2-135M in network namespaces, through a kill and a join (root; Debian: iproute2)
	$(TEST_ALL) -count=1 -v -timeout 30m -run FullFineTuningOfSmolLM2 ./internal/testing/e2e

.PHONY: test-llama-cpp
test-llama-cpp: # fine-tune SmolLM2 on a cluster, and compare its answers in llama.cpp; llama-server must be in PATH
	$(TEST_ALL) -count=1 -v -timeout 30m -run FromChatsToLlamaCpp ./internal/testing/e2e

# A process per core is faster than one for all: no goroutine waits for another core to wake up.
simulate: # run clusters through the faults of SEEDS=2000 schedules and the actions of OPERATORS=100 and CLIENTS=100, under fake time
	go test -c -o dist/sim.test ./internal/testing/sim
	n=$$(getconf _NPROCESSORS_ONLN) && seq "$$n" | GOMAXPROCS=1 GOGC=800 GOMEMLIMIT=1GiB xargs -P "$$n" -I{} \
		dist/sim.test -test.run 'Simulated|Operator$$|TestClients|TestCalls|TestDrawnSubmissions' -test.timeout 0 -clients $(or $(CLIENTS),100) -operators $(or $(OPERATORS),100) -seeds $(or $(SEEDS),2000) -part {} -parts "$$n"
	LOCKSTEP_TIER=all GOMAXPROCS=1 GOGC=400 dist/sim.test -test.run Heavy
	$(TEST_ALL) -count=1 -run Year ./internal/cluster -jobs 20000

.PHONY: year
year: # simulate a year of JOBS=1500 jobs on real coordinators and workers, under fake time
	GOMAXPROCS=1 GOGC=400 $(TEST_ALL) -count=1 -v -timeout 0 -run Year ./internal/testing/sim -jobs $(or $(JOBS),1500)

chaos: # cause random faults in a cluster for CHAOS=10m, chosen by SEED=1 (root; Debian: iproute2, nftables)
	$(TEST_ALL) -count=1 -timeout 0 -v -run '^TestChaos$$' ./internal/testing/e2e -chaos $(or $(CHAOS),10m) -seed $(or $(SEED),1)

.PHONY: test-readme
test-readme: # run the cluster transcript of README.md in network namespaces, behind NAT (root; Debian: iproute2, nftables)
	$(TEST_ALL) -count=1 -run '^TestREADME$$' ./internal/testing/e2e

.PHONY: fuzz
fuzz: # run each fuzz target for FUZZTIME=10s; FUZZ=REGEXP selects by package or name, FUZZFLAGS go to go test
	.ci/fuzz $(FUZZFLAGS)

browser: # test the web UI in Chromium and Firefox (Debian: chromium firefox-esr)
	@command -v $(CHROMIUM) >/dev/null || { echo 'install it: apt-get install chromium'; exit 1; }
	LOCKSTEP_BROWSER=$$(command -v $(CHROMIUM)) $(TEST_ALL) -tags browser -count=1 -run Browser ./internal/web ./internal/workflow/serve ./internal/testing/e2e

.PHONY: test-ollama
test-ollama: # take examples/tool-calls to Ollama and llama.cpp, which must be in PATH; trains it unless MODEL names its file
	go build -o dist/lockstep ./cmd/lockstep
	$(if $(MODEL),,dist/lockstep train examples/tool-calls/job.yaml --fresh --out dist/tool-calls.safetensors)
	python3 -B pkg/model/internal/ollama/testdata/check.py dist/lockstep $(or $(MODEL),dist/tool-calls.safetensors)

.PHONY: test-serve bench-serve
test-serve: # test lockstep serve with tritonclient and openai, which it installs in VENV=dist/serve-venv
	go build -o dist/lockstep ./cmd/lockstep
	v=$(or $(VENV),dist/serve-venv) d=internal/workflow/serve/testdata/clients && .ci/venv $$v && \
		$$v/bin/pip install -q --disable-pip-version-check -r $$d/requirements.txt && \
		LOCKSTEP=dist/lockstep $$v/bin/python -B -m pytest -q -p no:cacheprovider $$d

bench-serve: # compare lockstep serve with FastAPI and onnxruntime; PYTHON has the packages of bench/serve/requirements.txt (Linux)
	go build -o dist/lockstep ./cmd/lockstep
	go run ./bench/serve --lockstep dist/lockstep --python "$${PYTHON:-python3}"

generate: ## write all generated files: Go code of the .proto files, kernels, docs
	sh proto/generate.sh
	go generate ./...

record: build # record what later releases must keep: stored data, hashes, the wire format, the manual (Debian: jq, curl, zip, unzip)
	internal/testing/e2e/testdata/released/make.sh $$(git rev-parse --short=7 HEAD) bin/lockstep
	internal/testing/e2e/testdata/frozen/record.sh bin/lockstep
	git archive -9 -o internal/testing/compat/testdata/manual.zip HEAD README.md 'docs/*.md' 'examples/*.md' 'examples/*/*.go' \
		':!*_test.go' ':!docs/development' ':!docs/packages.md'
	go test -count=1 ./internal/testing/compat -record

lint: ## run gofmt, go vet and staticcheck
	.ci/run format lint

bench: ## measure matrix products, the ring and training, one JSON object per line
	go run ./cmd/lockstep bench gemm --json
	go run ./cmd/lockstep bench allreduce --json
	go run ./cmd/lockstep bench train --json

bench-forecast: # compare the default forecaster with AutoETS and Theta; bench/forecast/sets.py lists the files of DATA
	go build -o dist/lockstep ./cmd/lockstep
	python3 bench/forecast/compare.py "$(DATA)" --lockstep dist/lockstep

bench-recommend: # compare the default recommender with ALS; bench/recommend.py lists the files of DATA
	go build -o dist/lockstep ./cmd/lockstep
	python3 bench/recommend.py "$(DATA)" --lockstep dist/lockstep

bench-tune: # compare the methods of hyperparameter search; DATA has the folders wine-quality and california-housing
	go build -o dist/lockstep ./cmd/lockstep
	go run ./bench/tune --lockstep dist/lockstep --data "$(DATA)"

.PHONY: bench-table-start
bench-table-start: # compare the time to the first step on a table with LightGBM's first tree (Linux; PYTHON has pandas and lightgbm; 6 GB of free disk)
	go build -o dist/lockstep ./cmd/lockstep
	"$${PYTHON:-python3}" bench/tables/start.py --lockstep dist/lockstep

.PHONY: bench-datasets
bench-datasets: # measure what 1 and 10 GB of JPEGs, and 30 and 300 million tokens, cost a cluster (Linux; 50 GB of free disk)
	go build -o dist/ ./cmd/lockstep ./bench/datasets
	dist/datasets --gigabytes 1
	dist/datasets --header=false --gigabytes 1 --coordinators 3 --kill 10s
	dist/datasets --header=false --gigabytes 10 --delete-sent
	dist/datasets --header=false --million-tokens 30
	dist/datasets --header=false --million-tokens 300

.PHONY: bench-duration bench-plans bench-quality bench-scaling
bench-duration: # compare the training time that validate predicts with real jobs; needs huggingface.co and an idle machine
	go build -o dist/lockstep ./cmd/lockstep
	go run ./bench/duration -lockstep dist/lockstep

bench-plans: # compare the quality of one-line jobs with that of their plans; DATA has the folders that bench/plans/README.md names
	go build -o dist/lockstep ./cmd/lockstep
	python3 -B bench/plans/datasets.py "$(DATA)"
	python3 -B bench/plans/train.py "$(DATA)"

bench-quality: # train the plans of the field scale that have no result yet, for the small jobs, or for SIZE=full or long; DATA names a folder of datasets
	go build -o dist/lockstep ./cmd/lockstep
	go run ./bench/quality -data "$(DATA)" -size $(or $(SIZE),small -seeds 3) train

bench-scaling: # simulate fine-tuning on 8 and 32 machines, with its measured start and delivery (root; Debian: iproute2); DATA names a folder of datasets
	go build -o dist/lockstep ./cmd/lockstep
	go build -o dist/quality ./bench/quality
	dist/quality -data "$(DATA)" data
	for command in plans profile ends; do dist/quality -data "$(DATA)" -size night $$command && dist/quality -data "$(DATA)" -size large -jobs distilbert $$command || exit; done
	dist/quality report
	dist/quality traffic
	for link in "-batch 24 -slower 1" "-batch 16 -slower 10"; do dist/quality -data "$(DATA)" -size large -jobs minilm,resnet18 $$link check || exit; done

.PHONY: test-slurm
test-slurm: # train on Slurm, through cancellations, requeues and failed nodes (root; installs Slurm and PyTorch)
	.ci/run all slurm

.PHONY: bench-cluster bench-recovery
bench-cluster: # measure coordinators with WORKERS="250 500 1000 2000" simulated workers and TLS
	go build -o dist/lockstep ./cmd/lockstep
	for n in $(or $(WORKERS),250 500 1000 2000); do dist/lockstep bench cluster --workers $$n --jobs $$((n / 10)) --kills $(or $(KILLS),3) --json || exit 1; done > dist/cluster.json
	go run ./bench/cluster < dist/cluster.json

bench-recovery: # measure the recovery time after kills
	go build -o dist/lockstep ./cmd/lockstep
	dist/lockstep bench recovery --kills 100 --json

.PHONY: bench-large
bench-large: # compare whole jobs of LENGTH=3m with PyTorch, for all or some NETWORKS, with FLAGS such as -avx2 (PYTHON has torch, torchvision, transformers and peft; Debian: libtcmalloc-minimal4)
	go build -o dist/lockstep ./cmd/lockstep
	f=bench/results/large-train/$$(go run ./bench/large cpu)$(if $(filter -avx2,$(FLAGS)),-as-avx2) && $(if $(NETWORKS),,rm -f $$f.json &&) \
		go run ./bench/large train -python "$${PYTHON:-python3}" -length $${LENGTH:-3m} -pairs $${PAIRS:-3} -compile -results $$f.json -out $$f.md $(FLAGS) $(NETWORKS)
	go run ./bench/large chart

.PHONY: bench-server
bench-server: # pack the benchmarks for a server without Go or a network into dist/lockstep-bench.tar.xz; bench/large/README.md says how to run them
	rm -rf dist/lockstep-bench
	CGO_ENABLED=0 GOOS=linux go build -trimpath -ldflags '$(LDFLAGS)' -o dist/lockstep-bench/dist/ ./cmd/lockstep ./bench/large
	tar cf - LICENSE bench/large/README.md bench/large/*.py bench/large/jobs docs/train examples/intents-small | tar xf - -C dist/lockstep-bench
	tar cf - -C dist lockstep-bench | xz --lzma2=preset=4,dict=96MiB > dist/lockstep-bench.tar.xz

.PHONY: bench-cores
bench-cores: # simulate a step of eight networks on 8 to 64 cores, for the table of bench/results/cluster-scaling.md (Linux)
	go run ./bench/large cores

.PHONY: bench-int8-memory bench-int8-accuracy
bench-int8-memory: # measure the peak memory and disk use of LoRA in int8; SIZES="1.5b 7b" needs 17 GB of disk, 1.5b alone 4 GB (Linux)
	go build -o dist/lockstep ./cmd/lockstep
	go run ./bench/large int8-memory $(or $(SIZES),1.5b)

bench-int8-accuracy: # compare LoRA on SmolLM2 in int8 and float32, with three seeds; TEXT is a text file (Linux)
	go run ./bench/large int8-accuracy -text "$(TEXT)"

.PHONY: bench-mixed-accuracy
bench-mixed-accuracy: # compare the test loss of five jobs in mixed precision and float32, with three seeds; DATA has the folders that bench/mixed names
	go build -o dist/lockstep ./cmd/lockstep
	bench/mixed/accuracy.sh dist/lockstep "$(DATA)"

.PHONY: bench-long-jobs
bench-long-jobs: # simulate LoRA on 1 and 32 workers at 1 Gbit/s, with and without replacements
	@mkdir -p dist
	GOGC=400 $(TEST_ALL) -count=1 -timeout 0 -run LongJobGoals ./internal/testing/sim -report $(CURDIR)/dist/long-jobs.txt
	@cat dist/long-jobs.txt

.PHONY: bench-nat
bench-nat: # simulate LoRA on 8 workers behind NAT at 100 Mbit/s, and check it with real processes; needs root
	@mkdir -p dist
	GOGC=400 $(TEST_ALL) -count=1 -timeout 0 -run NATGoal ./internal/testing/sim -report $(CURDIR)/dist/nat.txt
	@cat dist/nat.txt

bench-gloo: # compare the ring with Gloo of PyTorch, if it is installed; as root, across network namespaces
	@bench/gloo.sh

bench-slow: # measure what one slow worker among four costs (root; Debian: jq)
	@bench/slow.sh

TEST_ARM64 := LOCKSTEP_TIER=ci CGO_ENABLED=0 GOARCH=arm64 go test -count=1 -timeout 30m -exec qemu-aarch64

test-arm64: # check in an emulator that arm64 computes the same bits (Debian: qemu-user)
	@command -v qemu-aarch64 >/dev/null || { echo 'install it: apt-get install qemu-user'; exit 1; }
	$(TEST_ARM64) ./pkg/tensor ./internal/numerics/bitpack
	$(TEST_ARM64) ./pkg/nn -run BitsAre
	$(TEST_ARM64) ./internal/data/dataset -run 'Bits|Elementary|Pictures'
	$(TEST_ARM64) ./internal/format/imagefile

test-avx512: # check in an emulator that AVX-512 computes the same bits (Debian: bochs)
	internal/gen/asmgen/emulate/run.sh

image: # build the container image lockstep:local
	install -d -m 700 dist/image # so that other users cannot add files to the world-writable folders of rootfs
	deploy/rootfs.sh dist/image/rootfs
	CGO_ENABLED=0 go build -trimpath -ldflags '$(LDFLAGS)' -o dist/image/lockstep ./cmd/lockstep
	docker build -q -t lockstep:local -f deploy/Dockerfile.binary .

up: image ## start three coordinators and three workers in containers
	LOCKSTEP_DOCKERFILE=deploy/Dockerfile.binary $(COMPOSE) up -d --no-build

down: ## stop and remove the containers; their volumes keep all jobs and models
	$(COMPOSE) down

destroy: ## remove the containers and delete their volumes, with all jobs and models
	$(COMPOSE) down -v --timeout 5

clean: # remove bin/ and dist/
	rm -rf bin dist
