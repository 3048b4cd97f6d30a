package client_test

import (
	"fmt"
	"maps"
	"net/http"
	"os"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"go.yaml.in/yaml/v4"

	"jetmesh/admin/client"
)

type operation struct {
	ID         string `yaml:"operationId"`
	Parameters []struct {
		Ref string `yaml:"$ref"`
	}
	RequestBody any `yaml:"requestBody"`
}

type parameter struct{ Name, In string }

// Each operation of openapi.yaml has a method, which sends to its path, and its parameters to where they belong.
func TestMethodsAreTheOperationsOfTheAPI(t *testing.T) {
	text, err := os.ReadFile("../openapi.yaml")
	if err != nil {
		t.Fatal(err)
	}
	var spec struct {
		Paths      map[string]map[string]operation
		Components struct{ Parameters map[string]parameter }
	}
	if err := yaml.Unmarshal(text, &spec); err != nil {
		t.Fatal(err)
	}
	w := newWire(t, says(http.StatusOK, "application/json", `{}`))
	c := newClient(t, client.Config{URL: w.url})
	for path, methods := range spec.Paths {
		for method, op := range methods {
			if strings.HasSuffix(op.ID, "Session") {
				continue // a cookie is for browsers
			}
			call := reflect.ValueOf(c).MethodByName(strings.ToUpper(op.ID[:1]) + op.ID[1:])
			if !call.IsValid() {
				t.Errorf("%s has no method", op.ID)
				continue
			}
			results := call.Call(arguments(t, call.Type()))
			if err := results[1]; !err.IsNil() {
				t.Errorf("%s: got %v, want no error", op.ID, err)
				continue
			}
			var given []parameter
			for _, p := range op.Parameters {
				if p := spec.Components.Parameters[p.Ref[strings.LastIndex(p.Ref, "/")+1:]]; p.In != "path" {
					given = append(given, p)
				}
			}
			w.last(t, op, strings.ToUpper(method), path, given)
		}
	}
}

// arguments fills every field of parameters.
func arguments(t *testing.T, call reflect.Type) []reflect.Value {
	args := []reflect.Value{reflect.ValueOf(t.Context())}
	for i := 1; i < call.NumIn(); i++ {
		in := call.In(i)
		v := reflect.New(in).Elem()
		switch in.Kind() {
		case reflect.String:
			v.SetString("7")
		case reflect.Int64:
			v.SetInt(7)
		case reflect.Slice: // of parameters
			v = reflect.New(in.Elem()).Elem()
			for _, field := range v.Fields() {
				switch field.Kind() {
				case reflect.String:
					field.SetString("a&b")
				case reflect.Bool:
					field.SetBool(true)
				case reflect.Int:
					field.SetInt(7)
				case reflect.Slice:
					field.Set(reflect.MakeSlice(field.Type(), 2, 2))
				case reflect.Pointer: // to false, which is another thing than nothing
					field.Set(reflect.New(field.Type().Elem()))
					if list := field.Elem(); list.Kind() == reflect.Slice {
						list.Set(reflect.MakeSlice(list.Type(), 2, 2))
					}
				default:
					field.Set(reflect.ValueOf(time.Unix(7, 0)))
				}
			}
		}
		args = append(args, v)
	}
	return args
}

// last compares the last request with its operation.
func (w *wire) last(t *testing.T, op operation, method, path string, given []parameter) {
	w.mu.Lock()
	defer w.mu.Unlock()
	r, body := w.requests[len(w.requests)-1], w.bodies[len(w.bodies)-1]
	want := strings.NewReplacer("{id}", "7", "{seq}", "7", "{name}", "7").Replace(path)
	if r.Method != method || r.URL.Path != want || (body != "") != (op.RequestBody != nil) {
		t.Errorf("%s sends %s %s %s, want %s %s", op.ID, r.Method, r.URL, body, method, want)
	}
	query := r.URL.Query()
	for _, p := range given {
		if p.In == "query" && !query.Has(p.Name) || p.In == "header" && r.Header.Get(p.Name) != "a&b" {
			t.Errorf("%s does not send %s in the %s", op.ID, p.Name, p.In)
		}
		delete(query, p.Name)
	}
	if len(query) > 0 {
		t.Errorf("%s sends %s, which it does not know", op.ID, fmt.Sprint(slices.Sorted(maps.Keys(query))))
	}
}
