package plain

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"ayder/api/routing"
)

const checkTimeout = 3 * time.Second

// ListRoutes shows which cluster has which names, and with check how each cluster is doing.
func ListRoutes(r *Request) (any, error) {
	type route struct {
		Prefix  string `json:"prefix"`
		Cluster string `json:"cluster"`
	}
	type cluster struct {
		Name string   `json:"name"`
		URLs []string `json:"urls"`
		*routing.Status
	}
	a := struct {
		OK       ok         `json:"ok"`
		Cluster  *string    `json:"cluster"`
		Hash     *string    `json:"hash"`
		Routes   []route    `json:"routes"`
		Clusters []*cluster `json:"clusters"`
	}{Routes: []route{}, Clusters: []*cluster{}}
	if r.Server.Router == nil {
		return a, nil
	}
	v := r.Server.Router.View()
	a.Cluster, a.Hash = &v.Self, &v.Hash
	for _, prefix := range slices.Sorted(maps.Keys(v.Owners)) {
		if r.CanAccessSome(prefix) { // not other tenants'
			a.Routes = append(a.Routes, route{prefix, v.Owners[prefix]})
		}
	}
	ctx, cancel := context.WithTimeout(context.Background(), checkTimeout)
	defer cancel()
	var checks sync.WaitGroup
	for _, c := range v.Sorted() {
		shown := &cluster{Name: c.Name, URLs: c.URLs()}
		a.Clusters = append(a.Clusters, shown)
		if r.flag("check") {
			checks.Go(func() { shown.Status = new(r.Server.Router.Check(ctx, v, c)) })
		}
	}
	checks.Wait()
	return a, nil
}
