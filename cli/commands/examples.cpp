// The examples at the end of each command's --help. The man pages and the manual repeat them.
//
// They are in one place so that they use the same names throughout. tests/nodes/clients/test_help.py checks
// that each command has an example, and that the parser accepts it.
// SPDX-License-Identifier: Apache-2.0
#include "cli/commands/commands.hpp"

namespace skep::cli {
namespace {

// Grammar::add_examples() describes the format. Put the most typical example of a group first.
constexpr char kHelpExamples[] = R"text(
# Run three replicas of nginx, reachable on port 8080 of every node
skep service create --name web --replicas 3 --publish 8080:80 nginx
# Run a database with a volume, and a password from a secret
skep service create --name db --secret db-password \
  --env POSTGRES_PASSWORD_FILE=/run/secrets/db-password \
  --mount source=data,target=/var/lib/postgresql/data postgres:17
# Give up on the canaries, and return to the previous version
skep service abort web
# Show a service's settings in a readable form
skep service inspect --pretty web
# Follow the logs of all replicas, beginning ten minutes ago
skep service logs --follow --since 10m web
# See how many replicas of each service are running
skep service ls
# The canaries work, so update the remaining replicas too
skep service promote web
# See where the tasks run, with the full error of those that failed
skep service ps --no-trunc web
# Make use of a node that has just joined
skep service rebalance web
# Stop a service's tasks, and remove the service
skep service rm web
# Undo the last update
skep service rollback web
# Give a service new tasks, one at a time
skep service restart web
# Find an error, also in tasks of last week
skep service logs --grep 'out of memory' -C 20 web
# Try a nightly job without waiting for the night
skep service run report
# Run five replicas
skep service scale web=5
# Change the image, and start each new task before the old one stops
skep service update --image nginx:1.28 --update-order start-first web
# Try an image on one replica, until `skep service promote web`
skep service update --image nginx:1.29 --canary 1 web

# Deploy this folder's compose.yaml as the stack "shop"
skep stack deploy shop
# See what a deploy of two merged files would change
skep stack deploy --dry-run -c compose.yaml -c production.yaml shop
# See the file with the variables of production.env filled in
skep stack config --env-file production.env
# Save a running stack as a Compose file
skep stack export shop > shop.yaml
# List the revisions to which you can roll back
skep stack history shop
# Follow the logs of the stack's service "db"
skep stack logs --follow shop db
# List the stacks, with the number of their services
skep stack ls
# List the tasks that should be running
skep stack ps --filter desired-state=running shop
# Remove a stack, and keep the data in its volumes
skep stack rm shop
# Remove a preview with all its data
skep stack rm --volumes shop-pr-17
# Return to revision 3 of `skep stack history`
skep stack rollback --to 3 shop
# See how many replicas of the stack's services are running
skep stack services shop
# Stop a staging copy, and keep its data and its numbers of replicas
skep stack stop staging
# Start it again
skep stack start staging

# See which nodes are up, and which manager is the leader
skep node ls
# Turn a manager into a worker
skep node demote node3
# Show a node's address, resources and labels
skep node inspect --pretty node2
# Turn two workers into managers
skep node promote node2 node3
# See what runs on a node
skep node ps node2
# Remove a worker that is down or has left the cluster
skep node rm node3
# Move the tasks off a node before maintenance
skep node update --availability drain node2
# Label a node, for constraints such as node.labels.disk==ssd
skep node update --label-add disk=ssd node2

# Turn three machines into a cluster
skep machine add admin@192.0.2.1 admin@192.0.2.2 admin@192.0.2.3
# Add a worker to the cluster of the current context
skep machine add --role worker admin@192.0.2.4
# Reboot all machines in turn, after an update of the kernel
skep machine reboot
# Drain a node, take it out of the cluster, and uninstall skep there
skep machine rm node3
# Save a snapshot, then give all nodes the version of this skep command
skep machine upgrade --snapshot before-upgrade.snapshot

# Start a cluster whose other nodes reach this one at 192.0.2.1
skep swarm init --advertise-addr 192.0.2.1
# Replace the root certificate, and the certificates of all nodes
skep swarm ca --rotate
# Join a cluster, with a token from `skep swarm join-token`
skep swarm join --token "$TOKEN" 192.0.2.1:2377
# Print the command with which a worker joins
skep swarm join-token worker
# Replace a token that has leaked
skep swarm join-token --rotate manager
# Take this worker out of its cluster
skep swarm leave
# Unlock a manager after its restart; the command asks for the key
skep swarm unlock
# Replace the unlock key, and print the new one
skep swarm unlock-key --rotate
# Keep ten tasks of each replica for `skep service ps`
skep swarm update --task-history-limit 10

# Save the cluster's state, encrypted with a passphrase
skep snapshot save --passphrase-file passphrase.txt cluster.snapshot
# Bring the cluster back, on a machine that is in no cluster
skep snapshot restore --passphrase-file passphrase.txt cluster.snapshot

# Create a network on which services reach each other across nodes
skep network create --driver overlay backend
# Show a network with its services and tasks
skep network inspect --verbose backend
# List the networks that span nodes
skep network ls --filter driver=overlay
# Remove the unused networks without being asked to confirm
skep network prune --force
# Remove a network that no service uses
skep network rm backend
# Find out why the service "web" can't reach its database
skep net trace web db:5432
# Follow a connection to a published port of a node
skep net trace node1 8080
# Check the networks of all nodes, as after a change to a firewall
skep net check

# List the volumes of all nodes
skep volume ls --all-nodes
# Save a volume as it is at one moment, with a short pause of its containers
skep volume backup data data.tar.zst
# Create a local volume on this node
skep volume create data
# Create a cluster volume on Ceph, which follows its task between nodes
skep volume create --driver rbd --opt size=10G disk
# Print the folder that holds a volume's data
skep volume inspect --format '{{.Mountpoint}}' data
# Copy a volume to node3, and restart its tasks there
skep volume move data node3
# Remove this node's unused anonymous volumes
skep volume prune
# Free a cluster volume, once you are sure that its node is switched off
skep volume release --force disk
# Replace a volume's data with a backup
skep volume restore --stop --replace data data.tar.zst
# Do without a volume whose node is lost, so that backups are complete again
skep volume forget data@node2
# Delete a volume and its data
skep volume rm data
# Grow a cluster volume
skep volume update --required-bytes 20G disk
# Take a snapshot named "monday" of the volume "disk"
skep volume snapshot create disk monday
# List the snapshots of the volume "disk"
skep volume snapshot ls disk
# Remove the snapshot "monday" of the volume "disk"
skep volume snapshot rm disk monday

# Store a file, for `skep service create --config`
skep config create nginx-conf nginx.conf
# Show a config, with its content in base64
skep config inspect nginx-conf
# List the configs whose name begins with "nginx"
skep config ls --filter name=nginx
# Remove a config that no service uses
skep config rm nginx-conf
# Store a random password, for `skep service create --secret`
head -c 24 /dev/urandom | base64 | skep secret create db-password -
# Show a secret's labels and dates; its value is never shown
skep secret inspect db-password
# List the secrets whose name begins with "db"
skep secret ls --filter name=db
# Remove a secret that no service uses
skep secret rm db-password

# Let Alice deploy services; give her the file alice.dockercontext
skep user add --role deploy alice
# Make a key with which a pipeline deploys one stack and its previews
skep user add ci --role deploy --stack shop --stack 'shop-pr-*' --https '*.example.com'
# Let those stacks publish a port, and join a network
skep user grant ci port:8080 network:monitoring
# Take the port away again
skep user revoke ci port:8080
# List the users with their roles
skep user ls
# End Alice's access
skep user rm alice
# Reach a cluster over ssh, through the first manager that answers
skep context create prod ssh://admin@192.0.2.1 ssh://admin@192.0.2.2
# Use the file that an administrator has made with `skep user add`
skep context import prod alice.dockercontext
# See which context is the current one
skep context ls
# Forget how to reach a cluster; the cluster itself keeps running
skep context rm prod
# Send all further commands to the cluster "prod"
skep context use prod

# Give the cluster an image that you have built, without a registry
skep image push shop:1.0
# Do the same with a file from `docker save`
skep image push --input shop.tar shop:1.0
# Print the architecture for which an image was built
skep image inspect --format '{{.Architecture}}' nginx
# List the images that the managers store
skep image ls --cluster
# Download an image to this node
skep image pull nginx:1.28
# Remove an image that the managers store
skep image rm --cluster shop:1.0
# List this node's versions of nginx
skep images nginx
# Download an image to this node
skep pull nginx:1.28
# Remove an image from this node
skep rmi nginx:1.28

# List this node's containers, including those that have stopped
skep container ls --all
# Open a shell in a container
skep container exec -it proxy sh
# Print the exit code of a container that has stopped
skep container inspect --format '{{.State.ExitCode}}' proxy
# Tell nginx to read its configuration again
skep container kill --signal HUP proxy
# Print the last 20 lines, and then follow the log
skep container logs --tail 20 --follow proxy
# Remove a container, even if it is running
skep container rm --force proxy
# Run a container in the background, on port 8081 of this node
skep container run --detach --name proxy --publish 8081:80 nginx
# Give a container a minute to stop before it is killed
skep container stop --timeout 60 proxy
# Wait until a container ends, and print its exit code
skep container wait proxy
# List the running containers of all nodes
skep ps --all-nodes
# Open a shell in a container
skep exec -it proxy sh
# Fetch a file from the only task of a service
skep cp shop_db:/tmp/dump.sql .
# Copy a folder into a container
skep container cp ./certs proxy:/etc/nginx/
# Tell nginx to read its configuration again
skep kill --signal HUP proxy
# Print the last 20 lines, and then follow the log
skep logs --tail 20 --follow proxy
# Remove a container, even if it is running
skep rm --force proxy
# Open a shell in a new container, which is removed when you leave
skep run --rm -it busybox sh
# Give a container a minute to stop before it is killed
skep stop --timeout 60 proxy
# Wait until a container ends, and print its exit code
skep wait proxy

# See what has happened in the night
skep events --since 12h --until 0s

# Follow Docker's events about services, beginning an hour ago
skep events --since 1h --filter type=service
# On a manager of the Docker Swarm: see what would be moved
skep import --dry-run
# Print this node's ID
skep info --format '{{.Swarm.NodeID}}'
# Show a service as JSON
skep inspect --type service web
# Print a service's use of CPU and memory once
skep stats --no-stream web
# Find out whether anything in the cluster needs your attention
skep status
# Get a login that can change nothing, and that lasts an hour
skep ui --role read --valid-for 1h
# Print the daemon's version
skep version --format '{{.Server.Version}}'

# See which version of each driver the nodes run, and whether it is ready
skep plugin ls
# Watch what a driver logs on any node
skep plugin logs --follow my-disk
# Show the state of a driver that the daemon has loaded
skep plugin inspect net-vxlan
# Make a driver log in detail
skep plugin log-level net-vxlan debug
# Load a driver again after you have replaced its file
skep plugin reload my-disk
)text";

}  // namespace

void add_help_examples(Grammar& grammar) {
  grammar.add_examples(kHelpExamples);
}

}  // namespace skep::cli
