// An EventSource or a Sensor of Argo Events as a plain process: argo-events source|sensor OBJECT.yaml BUS.yaml
// Its own commands can't share a network, because both serve metrics on port 7777. This one serves none.
package main

import (
	"context"
	"log"
	"os"

	api "github.com/argoproj/argo-events/pkg/apis/events/v1alpha1"
	"github.com/argoproj/argo-events/pkg/eventsources"
	"github.com/argoproj/argo-events/pkg/metrics"
	"github.com/argoproj/argo-events/pkg/sensors"
	"github.com/argoproj/argo-events/pkg/shared/logging"
	"sigs.k8s.io/yaml"
)

func read[T any](path string) *T {
	var it T
	text, err := os.ReadFile(path)
	if err == nil {
		err = yaml.Unmarshal(text, &it)
	}
	if err != nil {
		log.Fatal(err)
	}
	return &it
}

func main() {
	role, object, bus := os.Args[1], os.Args[2], read[api.BusConfig](os.Args[3])
	ctx := logging.WithLogger(context.Background(), logging.NewArgoEventsLogger())
	counts := metrics.NewMetrics("shop")
	if role == "source" {
		log.Fatal(eventsources.NewEventSourceAdaptor(read[api.EventSource](object), bus, "shop", role, counts).Start(ctx))
	}
	// An HTTP trigger uses no client of Kubernetes.
	log.Fatal(sensors.NewSensorContext(nil, nil, read[api.Sensor](object), bus, "shop", role, counts).Start(ctx))
}
