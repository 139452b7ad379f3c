"""Rules for the manifests of a variant, and for their agreement with the program.

A rule takes a variant and yields a sentence for each error.
"""

from collections.abc import Iterator

import sources
from variant import Variant

# A stop takes up to twice the stop timeout, for requests and then for accepted work. These
# seconds are for leadership transfers and for closing the stores.
STOP_SPARE_S = 10
# A node may exceed its handover timeout by this much.
HANDOVER_SPARE_S = 8
# A node that leaves relies on the kubelet to notice within this time that it isn't ready.
UNREADY_NOTICE_S_MAX = 5
# A node with less memory can't compile the components of all languages.
MEMORY_MIB_MIN = 1536
# Kubernetes copies this label from a Node to its pods.
REGION_LABEL = "topology.kubernetes.io/region"


def selectors_match_the_pods(variant):
    labels = variant.template["metadata"]["labels"]
    selectors = [("the workload", variant.workload["spec"]["selector"]["matchLabels"])]
    for manifest in variant.of("Service"):
        selector = {key: value for key, value in manifest["spec"]["selector"].items() if key != REGION_LABEL}
        selectors.append((f"Service {manifest['metadata']['name']}", selector))
    for manifest in variant.of("PodDisruptionBudget"):
        selectors.append(("the disruption budget", manifest["spec"]["selector"]["matchLabels"]))
    for manifest in variant.of("NetworkPolicy"):
        selectors.append(("the network policy", manifest["spec"]["podSelector"]["matchLabels"]))
        for rule in manifest["spec"]["ingress"]:
            for peer in filter(lambda peer: "podSelector" in peer, rule.get("from", [])):
                selectors.append(("a peer of the network policy", peer["podSelector"]["matchLabels"]))
    for spread in variant.pod["topologySpreadConstraints"]:
        selectors.append((f"the spread over {spread['topologyKey']}", spread["labelSelector"]["matchLabels"]))
    for what, selector in selectors:
        if not selector or not selector.items() <= labels.items():
            yield f"{what} selects {selector}, but the pods are labelled {labels}"


def settings_exist(variant):
    known = sources.settings()
    for name in variant.environment:
        if name not in known and name != "SSL_CERT_FILE":
            yield f"{name} is no setting of the node"
    references = [source["configMapRef"]["name"] for source in variant.container["envFrom"]]
    (config,) = variant.of("ConfigMap")
    if references != [config["metadata"]["name"]]:
        yield f"the pod takes its settings from {references}"


def ports_are_those_listened_on(variant):
    listens = {"ingress": "INGRESS", "admin": "ADMIN", "monitoring": "MONITORING", "peers": "CLUSTER", "gossip": "CLUSTER"}
    wanted = {}
    for name, section in listens.items():
        address = variant.environment[f"STEAD_{section}_LISTEN"]
        host, _, port = address.rpartition(":")
        wanted[name] = (int(port), "UDP" if name == "gossip" else "TCP")
        if host not in ("0.0.0.0", "[::]"):
            yield f"STEAD_{section}_LISTEN is {address}, which other pods and probes don't reach"
        elif host == "0.0.0.0":
            yield f"STEAD_{section}_LISTEN is {address}, which nobody reaches in an IPv6 cluster"
    if variant.ports != wanted:
        yield f"the pod's ports are {variant.ports}, and the node listens on {wanted}"


def services_and_policies_name_ports_of_the_pod(variant):
    for service in variant.of("Service"):
        for port in service["spec"]["ports"]:
            of_pod = variant.ports.get(port["targetPort"])
            if of_pod is None or of_pod[1] != port.get("protocol", "TCP"):
                yield f"Service {service['metadata']['name']}: the pod has no port for {port}"
    for policy in variant.of("NetworkPolicy"):
        for rule in policy["spec"]["ingress"]:
            for port in rule["ports"]:
                of_pod = variant.ports.get(port["port"])
                if of_pod is None or of_pod[1] != port["protocol"]:
                    yield f"the network policy: the pod has no port for {port}"
                if port["port"] != "ingress" and not rule.get("from"):
                    yield f"the network policy lets everyone reach {port['port']}"


def nodes_find_each_other(variant):
    headless, environment = variant.headless, variant.environment
    if headless["spec"].get("publishNotReadyAddresses") is not True:
        yield "the headless Service hides nodes that aren't ready, so no node becomes ready"
    name, _, seed_port = environment["STEAD_CLUSTER_SEEDS"].partition(":")
    ports = {(port["targetPort"], port["port"]) for port in headless["spec"]["ports"]}
    if name != headless["metadata"]["name"] or ports != {("peers", int(seed_port)), ("gossip", int(seed_port))}:
        yield "STEAD_CLUSTER_SEEDS is not the headless Service, by TCP and by UDP"
    # Nodes combine each resolved address with the port of the seed.
    if int(seed_port) != variant.ports["gossip"][0]:
        yield "the seeds' port is not the one that nodes listen on"
    if environment.get("STEAD_CLUSTER_ADVERTISE") != {"fieldRef": {"fieldPath": "status.podIP"}}:
        yield "STEAD_CLUSTER_ADVERTISE is not the pod's own address"
    if environment["STEAD_CLUSTER_ENABLED"] != "true":
        yield "the nodes don't form a cluster"
    if int(environment["STEAD_CLUSTER_EXPECTED_NODES"]) != variant.workload["spec"]["replicas"]:
        yield "STEAD_CLUSTER_EXPECTED_NODES is not the number of replicas"
    if environment.get("STEAD_CLUSTER_BOOTSTRAP", "join") != "join":
        yield "pods that lose their data would create a second cluster"
    if "secretKeyRef" not in environment.get("STEAD_CLUSTER_SECRET", {}):
        yield "STEAD_CLUSTER_SECRET doesn't come from a Secret"


def probes_use_the_right_paths(variant):
    # A live node need not be ready: without a quorum it must not be restarted.
    wanted = {"startupProbe": "/healthz", "livenessProbe": "/healthz", "readinessProbe": "/readyz?replicated"}
    served = sources.monitoring_paths()
    for probe, path in wanted.items():
        request = variant.container[probe]["httpGet"]
        if request["path"] != path or path.partition("?")[0] not in served:
            yield f"{probe} asks for {request['path']}, not for {path}"
        if request["port"] != "monitoring" or request["port"] not in variant.ports:
            yield f"{probe} asks port {request['port']}"


def a_stop_has_time(variant):
    stop = sources.seconds(variant.environment["STEAD_NODE_STOP_TIMEOUT"])
    before = variant.container["lifecycle"]["preStop"]["sleep"]["seconds"]
    handover = sources.seconds(variant.environment["STEAD_CLUSTER_HANDOVER_TIMEOUT"])
    needed = before + handover + HANDOVER_SPARE_S + 2 * stop + STOP_SPARE_S
    grace = variant.pod["terminationGracePeriodSeconds"]
    if grace < needed:
        yield f"terminationGracePeriodSeconds is {grace}, and a stop may take {needed} s"


def nodes_hand_over_before_they_exit(variant: Variant) -> Iterator[str]:
    wanted = "replicas" if variant.is_deployment else "as-needed"
    if variant.environment.get("STEAD_CLUSTER_HANDOVER") != wanted:
        yield f"STEAD_CLUSTER_HANDOVER is not {wanted}, so pods that end together stop partitions"
    probe = variant.container["readinessProbe"]
    if probe["periodSeconds"] * probe["failureThreshold"] > UNREADY_NOTICE_S_MAX:
        yield "the Service may still have a node that has exited"
    if probe.get("initialDelaySeconds") or variant.workload["spec"].get("minReadySeconds"):
        yield "readiness follows from a delay, not from what the node reports"


def rollouts_take_one_node_at_a_time(variant):
    spec = variant.workload["spec"]
    (budget,) = variant.of("PodDisruptionBudget")
    if budget["spec"].get("maxUnavailable") != 1:
        yield "the disruption budget lets more than one pod go"
    if spec["replicas"] < 3:
        yield "fewer than three nodes survive no failure"
    if variant.is_deployment:
        strategy = {"type": "RollingUpdate", "rollingUpdate": {"maxSurge": 1, "maxUnavailable": 0}}
        if spec.get("strategy") != strategy:
            yield "a rollout deletes a pod before the new one is ready"
        if spec["progressDeadlineSeconds"] <= variant.pod["terminationGracePeriodSeconds"]:
            yield "a rollout fails before a handover has to end"
    else:
        if spec.get("podManagementPolicy") != "Parallel":
            yield "the first pod waits to be ready, which needs the other pods"
        if spec["serviceName"] != variant.headless["metadata"]["name"]:
            yield "serviceName is not the headless Service"
        if spec["updateStrategy"] != {"type": "RollingUpdate"}:
            yield "a rollout doesn't take one pod at a time"


def each_machine_has_one_node(variant):
    spreads = {spread["topologyKey"]: spread for spread in variant.pod["topologySpreadConstraints"]}
    machines = spreads.get("kubernetes.io/hostname", {})
    wanted = {"maxSkew": 1, "minDomains": 3, "whenUnsatisfiable": "DoNotSchedule"}
    if not wanted.items() <= machines.items():
        yield "pods may share a machine"
    if "topology.kubernetes.io/zone" not in spreads:
        yield "pods are not spread over zones"
    for key, spread in spreads.items():
        if spread.get("nodeTaintsPolicy") != "Honor":
            yield f"the spread over {key} counts tainted machines"
        if variant.is_deployment and spread.get("matchLabelKeys") != ["pod-template-hash"]:
            yield f"the spread over {key} counts the pods that a rollout is about to delete"
    if variant.environment.get("STEAD_CLUSTER_MACHINE") != {"fieldRef": {"fieldPath": "spec.nodeName"}}:
        yield "STEAD_CLUSTER_MACHINE is not the pod's machine"


def pods_are_spread_over_their_regions(variant: Variant) -> Iterator[str]:
    affinity = variant.pod.get("affinity", {}).get("nodeAffinity")
    if not affinity:
        return
    (term,) = affinity["requiredDuringSchedulingIgnoredDuringExecution"]["nodeSelectorTerms"]
    (regions,) = [set(match["values"]) for match in term["matchExpressions"] if match["key"] == REGION_LABEL]
    if variant.environment.get("STEAD_CLUSTER_REGION") != {"fieldRef": {"fieldPath": f"metadata.labels['{REGION_LABEL}']"}}:
        yield "STEAD_CLUSTER_REGION is not the pod's region"
    wanted = {"topologyKey": REGION_LABEL, "maxSkew": 1, "minDomains": len(regions), "whenUnsatisfiable": "DoNotSchedule"}
    if len(regions) < 3 or not any(wanted.items() <= spread.items() for spread in variant.pod["topologySpreadConstraints"]):
        yield "pods may run in fewer than three regions"
    if "STEAD_CLUSTER_ROUND_TRIP" not in variant.environment:
        yield "without STEAD_CLUSTER_ROUND_TRIP, the time-outs are for one data centre"
    served = {service["spec"]["selector"].get(REGION_LABEL) for service in variant.of("Service")} - {None}
    if served != regions:
        yield f"the Services are for the regions {sorted(served)}, and the pods run in {sorted(regions)}"


def the_other_cluster_reaches_the_admin_api(variant: Variant) -> Iterator[str]:
    environment = variant.environment
    if "STEAD_STANDBY_PEER" not in environment:
        return
    if "secretKeyRef" not in environment.get("STEAD_STANDBY_TOKEN", {}):
        yield "STEAD_STANDBY_TOKEN doesn't come from a Secret"
    for name in ("STEAD_STANDBY_PEER", "STEAD_CLIENT_ADMIN"):
        if not environment.get(name, "").startswith("https://"):
            yield f"{name} needs https, because the admin API has TLS"
    secrets = {volume["name"] for volume in variant.pod.get("volumes", []) if "secret" in volume}
    directories = {mount["mountPath"] for mount in variant.container["volumeMounts"] if mount["name"] in secrets}
    for name in ("STEAD_ADMIN_TLS_CERTIFICATE", "STEAD_ADMIN_TLS_KEY", "SSL_CERT_FILE"):
        if environment[name].rpartition("/")[0] not in directories:
            yield f"{name} is in no mounted Secret"
    (service,) = [one["spec"] for one in variant.of("Service") if one["spec"]["ports"][0]["targetPort"] == "admin"]
    ranges = service.get("loadBalancerSourceRanges")
    if not ranges:
        yield "everyone reaches the admin API through its load balancer"
    if service.get("externalTrafficPolicy") != "Local":
        yield "the admin API's Service hides the source address from the network policy"
    for policy in variant.of("NetworkPolicy"):
        rules = [rule for rule in policy["spec"]["ingress"] if any(port["port"] == "admin" for port in rule["ports"])]
        if [peer["ipBlock"]["cidr"] for rule in rules for peer in rule["from"]] != ranges:
            yield "the network policy admits other addresses than the load balancer of the admin API"


def pods_have_no_privileges(variant):
    pod, container = variant.pod["securityContext"], variant.container["securityContext"]
    if pod.get("runAsNonRoot") is not True or pod.get("seccompProfile") != {"type": "RuntimeDefault"}:
        yield "the pod may run as root, or without a seccomp profile"
    image = (sources.ROOT / "deploy/Dockerfile").read_text()
    if f"USER {pod.get('runAsUser')}:{pod.get('runAsGroup')}\n" not in image:
        yield "the pod's user is not the image's"
    if container.get("readOnlyRootFilesystem") is not True:
        yield "the root file system is writable"
    if container.get("allowPrivilegeEscalation") is not False or container["capabilities"] != {"drop": ["ALL"]}:
        yield "the container has privileges"
    if variant.pod.get("automountServiceAccountToken") is not False:
        yield "the pod has a token of the Kubernetes API"


def data_is_on_the_volume(variant):
    mount = variant.container["volumeMounts"][0]
    if mount["mountPath"] != variant.environment["STEAD_NODE_DATA"] or mount.get("readOnly"):
        yield "node.data is not on the volume"
    if variant.is_deployment:
        (volume,) = variant.pod["volumes"]
        if "sizeLimit" in volume.get("emptyDir", {"sizeLimit": "not an emptyDir"}):
            yield "a size limit of emptyDir evicts all pods with their data at about the same time"
    else:
        (claim,) = variant.workload["spec"]["volumeClaimTemplates"]
        volume = claim["metadata"]
        if claim["spec"]["accessModes"] != ["ReadWriteOnce"]:
            yield "Kubernetes before 1.32 applies fsGroup only to volumes with ReadWriteOnce"
    if volume["name"] != mount["name"]:
        yield f"there is no volume {mount['name']}"


def resources_fit_the_settings(variant):
    requests, limits = (variant.container["resources"].get(of, {}) for of in ("requests", "limits"))
    if "memory" not in limits or sources.mebibytes(limits["memory"]) < MEMORY_MIB_MIN:
        yield f"the memory limit is {limits.get('memory')}, and all languages need {MEMORY_MIB_MIN}Mi"
    if variant.environment.get("STEAD_MEMORY_TOTAL", {}).get("resourceFieldRef", {}).get("resource") != "limits.memory":
        yield "STEAD_MEMORY_TOTAL is not the pod's memory limit"
    if requests.get("memory") != limits.get("memory"):
        yield "a pod that uses more memory than it asked for is among the first to be evicted"
    if "cpu" not in requests or "cpu" in limits:
        yield "the CPU must be requested, but not limited"
    if "ephemeral-storage" in limits:
        yield "a limit on ephemeral storage evicts pods with their data"


def the_image_is_this_version(variant):
    wanted = f"stead:{sources.version()}"
    if variant.container["image"] != wanted:
        yield f"the image is {variant.container['image']} instead of {wanted}"


RULES = [rule for rule in list(globals().values()) if callable(rule) and rule.__module__ == __name__]
