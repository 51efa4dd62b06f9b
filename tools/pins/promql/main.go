// Judges PromQL with Prometheus' own parser and engine, for the tests of the chart's alerts.
//
// It reads JSON and prints JSON:
//
//	{"rules": "groups: …", "queries": [{"expression": "up == 0", "series": ["up{pod=\"a\"} 1x10 0x5"]}]}
//	{"problems": [], "results": [{"found": [{"pod": "a"}]}]}
//
// `rules` is the text of a file of rules. The series of a query are written as in Prometheus' tests, with one value
// a minute, and the expression is evaluated at the time of the last value.
package main

import (
	"context"
	"encoding/json"
	"log"
	"os"
	"time"

	"github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/model/histogram"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/model/rulefmt"
	"github.com/prometheus/prometheus/promql"
	"github.com/prometheus/prometheus/promql/parser"
	"github.com/prometheus/prometheus/storage"
	"github.com/prometheus/prometheus/tsdb/chunkenc"
	"github.com/prometheus/prometheus/tsdb/chunks"
	"github.com/prometheus/prometheus/util/annotations"
)

type query struct {
	Expression string   `json:"expression"`
	Series     []string `json:"series"`
}

type result struct {
	Error string `json:"error,omitempty"`
	// The labels of what the expression gives.
	Found []labels.Labels `json:"found"`
}

// Stored is what a query can see, and when the last of it was measured.
type stored struct {
	series []*storage.SeriesEntry
	last   time.Time
}

func read(lines []string) (stored, error) {
	all := stored{last: time.Unix(0, 0)}
	for _, line := range lines {
		name, values, err := parser.ParseSeriesDesc(line)
		if err != nil {
			return all, err
		}
		var samples []chunks.Sample
		for minute, value := range values {
			at := time.Unix(int64(minute)*60, 0)
			if at.After(all.last) {
				all.last = at
			}
			if !value.Omitted {
				samples = append(samples, sample{at.UnixMilli(), value.Value})
			}
		}
		all.series = append(all.series, storage.NewListSeries(name, samples))
	}
	return all, nil
}

func (all stored) choose(_ bool, _ *storage.SelectHints, matchers ...*labels.Matcher) storage.SeriesSet {
	var chosen []storage.Series
	for _, one := range all.series {
		fits := true
		for _, matcher := range matchers {
			fits = fits && matcher.Matches(one.Lset.Get(matcher.Name))
		}
		if fits {
			chosen = append(chosen, one)
		}
	}
	return &set{left: chosen}
}

// Sample is a number at a time in milliseconds.
type sample struct {
	at    int64
	value float64
}

func (one sample) T() int64                      { return one.at }
func (one sample) F() float64                    { return one.value }
func (one sample) H() *histogram.Histogram       { return nil }
func (one sample) FH() *histogram.FloatHistogram { return nil }
func (one sample) Type() chunkenc.ValueType      { return chunkenc.ValFloat }
func (one sample) Copy() chunks.Sample           { return one }

// Set gives series one after another.
type set struct {
	now  storage.Series
	left []storage.Series
}

func (all *set) Next() bool {
	if len(all.left) == 0 {
		return false
	}
	all.now, all.left = all.left[0], all.left[1:]
	return true
}

func (all *set) At() storage.Series                { return all.now }
func (all *set) Err() error                        { return nil }
func (all *set) Warnings() annotations.Annotations { return nil }

func answer(engine *promql.Engine, asked query) (result, error) {
	found := result{Found: []labels.Labels{}}
	all, err := read(asked.Series)
	if err != nil {
		return found, err
	}
	source := &storage.MockQueryable{MockQuerier: &storage.MockQuerier{SelectMockFunction: all.choose}}
	running, err := engine.NewInstantQuery(context.Background(), source, nil, asked.Expression, all.last)
	if err != nil {
		return found, err
	}
	defer running.Close()
	vector, err := running.Exec(context.Background()).Vector()
	for _, one := range vector {
		found.Found = append(found.Found, one.Metric)
	}
	return found, err
}

func main() {
	var input struct {
		Rules   string  `json:"rules"`
		Queries []query `json:"queries"`
	}
	if err := json.NewDecoder(os.Stdin).Decode(&input); err != nil {
		log.Fatal("read the questions: ", err)
	}
	output := struct {
		Problems []string `json:"problems"`
		Results  []result `json:"results"`
	}{[]string{}, []result{}}
	_, problems := rulefmt.Parse([]byte(input.Rules), false, model.UTF8Validation)
	for _, problem := range problems {
		output.Problems = append(output.Problems, problem.Error())
	}
	engine := promql.NewEngine(promql.EngineOpts{MaxSamples: 1_000_000, Timeout: time.Minute})
	for _, asked := range input.Queries {
		found, err := answer(engine, asked)
		if err != nil {
			found.Error = err.Error()
		}
		output.Results = append(output.Results, found)
	}
	if err := json.NewEncoder(os.Stdout).Encode(output); err != nil {
		log.Fatal("print the answers: ", err)
	}
}
