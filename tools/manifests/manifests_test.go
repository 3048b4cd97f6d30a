package manifests_test

import (
	"bufio"
	"bytes"
	"errors"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	appsv1 "k8s.io/api/apps/v1"
	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	policyv1 "k8s.io/api/policy/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/util/yaml"
	strict "sigs.k8s.io/yaml"
)

// podMonitor has the fields of the Prometheus Operator's resource that the manifest uses.
type podMonitor struct {
	metav1.TypeMeta
	Metadata metav1.ObjectMeta
	Spec     struct {
		Selector            metav1.LabelSelector
		PodMetricsEndpoints []struct {
			Port        string
			HonorLabels bool
		}
	}
}

// objects decodes every manifest; a field that the API does not have is an error, as for kubectl --validate=strict.
func objects(t *testing.T) map[string]any {
	t.Helper()
	files, err := filepath.Glob("../../deploy/kubernetes/*.yaml")
	if err != nil || len(files) == 0 {
		t.Fatal(files, err)
	}
	all := map[string]any{}
	for _, name := range files {
		data, err := os.ReadFile(name)
		if err != nil {
			t.Fatal(err)
		}
		for docs := yaml.NewYAMLReader(bufio.NewReader(bytes.NewReader(data))); ; {
			doc, err := docs.Read()
			if errors.Is(err, io.EOF) {
				break
			}
			if err != nil {
				t.Fatal(err)
			}
			var kind metav1.TypeMeta
			if err := strict.Unmarshal(doc, &kind); err != nil {
				t.Fatalf("%s: %v", name, err)
			}
			object := map[string]any{
				"apps/v1 Deployment": new(appsv1.Deployment), "batch/v1 Job": new(batchv1.Job),
				"policy/v1 PodDisruptionBudget": new(policyv1.PodDisruptionBudget), "v1 Service": new(corev1.Service),
				"monitoring.coreos.com/v1 PodMonitor": new(podMonitor),
			}[kind.APIVersion+" "+kind.Kind]
			if object == nil {
				t.Fatalf("%s: this test does not know %s %s", name, kind.APIVersion, kind.Kind)
			}
			if err := strict.UnmarshalStrict(doc, object); err != nil {
				t.Errorf("%s: %v", name, err)
			}
			all[kind.Kind] = object
		}
	}
	return all
}

func TestManifestsFitTheAPIAndEachOther(t *testing.T) {
	all := objects(t)
	deployment := all["Deployment"].(*appsv1.Deployment)
	pods := labels.Set(deployment.Spec.Template.Labels)
	if *deployment.Spec.Replicas != 2 {
		t.Errorf("%d relays", *deployment.Spec.Replicas)
	}
	service := all["Service"].(*corev1.Service)
	for of, selector := range map[string]*metav1.LabelSelector{
		"deployment": deployment.Spec.Selector,
		"budget":     all["PodDisruptionBudget"].(*policyv1.PodDisruptionBudget).Spec.Selector,
		"monitor":    &all["PodMonitor"].(*podMonitor).Spec.Selector,
		"service":    {MatchLabels: service.Spec.Selector},
	} {
		if s, err := metav1.LabelSelectorAsSelector(selector); err != nil || s.Empty() || !s.Matches(pods) {
			t.Errorf("the %s selects %s, %v, not the pods %s", of, s, err, pods)
		}
	}
	ports := map[string]bool{}
	for _, p := range deployment.Spec.Template.Spec.Containers[0].Ports {
		ports[p.Name] = true
	}
	for _, p := range service.Spec.Ports {
		if !ports[p.TargetPort.StrVal] {
			t.Errorf("the service asks port %s", p.TargetPort.StrVal)
		}
	}
	if scraped := all["PodMonitor"].(*podMonitor).Spec.PodMetricsEndpoints; len(scraped) != 1 || !ports[scraped[0].Port] || !scraped[0].HonorLabels {
		t.Errorf("the monitor scrapes %+v, want one of the ports %v with honorLabels", scraped, ports)
	}
	job := all["Job"].(*batchv1.Job).Spec.Template.Spec
	if s := labels.SelectorFromSet(service.Spec.Selector); s.Matches(labels.Set(all["Job"].(*batchv1.Job).Spec.Template.Labels)) {
		t.Error("the service sends requests to the job")
	}
	for _, pod := range []corev1.PodSpec{job, deployment.Spec.Template.Spec} {
		if !*pod.SecurityContext.RunAsNonRoot {
			t.Error("a pod may run as root")
		}
		for _, c := range append(pod.InitContainers, pod.Containers...) {
			if c.SecurityContext == nil || !*c.SecurityContext.ReadOnlyRootFilesystem || *c.SecurityContext.AllowPrivilegeEscalation {
				t.Errorf("container %s may change its files or gain privileges", c.Name)
			}
		}
	}
}

func TestServiceReachesTheConsoleOfRunningPodsByEveryName(t *testing.T) {
	all := objects(t)
	if all["Service"].(*corev1.Service).Spec.PublishNotReadyAddresses {
		t.Error("the service sends requests to pods that are stopping")
	}
	c := all["Deployment"].(*appsv1.Deployment).Spec.Template.Spec.Containers[0]
	if probe := c.ReadinessProbe.HTTPGet; probe.Path != "/livez" || probe.Port.StrVal != "admin" {
		t.Errorf("readiness probes %s on %s, want /livez on admin", probe.Path, probe.Port.StrVal)
	}
	if c.Lifecycle == nil || c.Lifecycle.PreStop.Sleep.Seconds == 0 {
		t.Error("a pod stops before the service knows of it")
	}
	// Kubernetes expands only the variables that come earlier in the list.
	var known []string
	var hosts string
	for _, v := range c.Env {
		if v.ValueFrom != nil && v.ValueFrom.FieldRef.FieldPath == "metadata.namespace" {
			known = append(known, "$("+v.Name+")", "shop")
		}
		if v.Name == "JETMESH_ADMIN_HOSTS" {
			hosts = strings.NewReplacer(known...).Replace(v.Value)
		}
	}
	if want := "jetmesh,jetmesh.shop,jetmesh.shop.svc,jetmesh.shop.svc.cluster.local"; hosts != want {
		t.Errorf("accepted hosts: got %q, want %q", hosts, want)
	}
}

// The secret is made of deploy/jetmesh.env.
func TestManifestsAskForSecretsThatExist(t *testing.T) {
	env, err := os.ReadFile("../../deploy/jetmesh.env")
	if err != nil {
		t.Fatal(err)
	}
	job := objects(t)["Job"].(*batchv1.Job).Spec.Template.Spec
	asked := 0
	for _, c := range append(job.InitContainers, job.Containers...) {
		for _, v := range c.Env {
			asked++
			if key := v.ValueFrom.SecretKeyRef.Key; !regexp.MustCompile(`(?m)^` + key + `=`).Match(env) {
				t.Errorf("container %s asks for %s", c.Name, key)
			}
		}
	}
	if asked == 0 {
		t.Error("the job has no servers")
	}
}

// Kustomize needs a name, and a repeated kubectl create needs a job without one.
func TestManualNamesTheJobForKustomize(t *testing.T) {
	if job := objects(t)["Job"].(*batchv1.Job); job.Name != "" || job.GenerateName == "" {
		t.Errorf("the job has name %q and generateName %q, want only the second", job.Name, job.GenerateName)
	}
	page, pageErr := os.ReadFile("../../docs/operating/install.md")
	manifest, err := os.ReadFile("../../deploy/kubernetes/setup.yaml")
	sed := regexp.MustCompile(`sed 's/(.+)/(.+)/' deploy/kubernetes/setup.yaml`).FindSubmatch(page)
	if err := errors.Join(pageErr, err); err != nil || sed == nil {
		t.Fatalf("found no command that names the job: %v", err)
	}
	var named batchv1.Job
	if err := strict.UnmarshalStrict(bytes.ReplaceAll(manifest, sed[1], sed[2]), &named); err != nil || named.Name == "" {
		t.Errorf("%s leaves the job without a name: %v", sed[0], err)
	}
}
