// SPDX-License-Identifier: MIT
#include "tests/unit/sds/auth_rig.h"

static struct ash_msg *msg_alloc(struct ash_net *net)
{
	return &ash_container_of(net, struct auth_rig, net)->outgoing;
}

static void msg_free(struct ash_net *net, struct ash_msg *msg)
{
	ash_buf_put(msg->buf);
}

static void conn_send(struct ash_conn *conn, struct ash_msg *msg)
{
	struct rig_caller *caller = ash_container_of(conn, struct rig_caller, conn);

	caller->reply = msg->h;
	if (msg->data_bytes)
		memcpy(caller->payload, msg->data, msg->data_bytes);
	msg->sent(msg);
}

static void conn_close(struct ash_conn *conn)
{
	ash_container_of(conn, struct rig_caller, conn)->closed = true;
}

static uint64_t conn_arrived(struct ash_conn *conn)
{
	return 0;
}

static void conn_encrypt(struct ash_conn *conn, const uint8_t key[ASH_TLS_KEY_BYTES],
			 unsigned flags)
{
	struct rig_caller *caller = ash_container_of(conn, struct rig_caller, conn);

	memcpy(caller->tls_key, key, sizeof(caller->tls_key));
	caller->tls_flags = flags;
}

static struct ash_conn *net_connect(struct ash_net *net, const struct ash_endpoint *to,
				    const struct ash_conn_events *events, void *owner)
{
	struct rig_caller *dialled = &ash_container_of(net, struct auth_rig, net)->dialled;

	*dialled = (struct rig_caller){.conn = {.net = net, .events = events, .owner = owner}};
	return &dialled->conn;
}

static uint64_t now_ns(struct ash_port *port)
{
	return ash_container_of(port, struct auth_rig, port)->now_ns;
}

static void random_bytes(struct ash_port *port, void *to, size_t bytes)
{
	uint64_t nonce = ++ash_container_of(port, struct auth_rig, port)->nonces;

	memset(to, 0, bytes);
	memcpy(to, &nonce, sizeof(nonce));
}

static void trace(struct ash_port *port, int level, const char *line)
{
}

void rig_init(struct auth_rig *rig)
{
	static const struct ash_net_ops ops = {.send = conn_send,
					       .close = conn_close,
					       .arrived = conn_arrived,
					       .encrypt = conn_encrypt,
					       .connect = net_connect,
					       .msg_alloc = msg_alloc,
					       .msg_free = msg_free};

	*rig = (struct auth_rig){.net.ops = &ops};
	rig->port = (struct ash_port){.timers = &rig->timers,
				      .bufs = ash_bufs_new(1 << 20),
				      .net = &rig->net,
				      .now_ns = now_ns,
				      .random_bytes = random_bytes,
				      .trace = trace};
	ash_timers_init(&rig->timers);
	rig->s = sds_new(&rig->port, NULL, &(struct sds_cfg){0}, &(struct sds_shell_ops){0});
	rig->s->self = RIG_SDS;
	rig->net.owner = rig->s;
}

void rig_done(struct auth_rig *rig)
{
	sds_free(rig->s);
	ash_timers_done(&rig->timers);
	ash_bufs_free(rig->port.bufs);
}

void rig_set_keys(struct auth_rig *rig, struct rig_keys keys)
{
	Pb__DataKey secret[] = {PB__DATA_KEY__INIT, PB__DATA_KEY__INIT};
	Pb__DataCredential credential = PB__DATA_CREDENTIAL__INIT;
	uint8_t bytes[ASH_AUTH_GENERATIONS][ASH_AUTH_KEY_BYTES];
	Pb__DomainKeys domain = PB__DOMAIN_KEYS__INIT;
	Pb__DataKeys push = PB__DATA_KEYS__INIT;

	domain.keys = (Pb__DataKey *[]){&secret[0], &secret[1]};
	for (int i = 0; i < ASH_AUTH_GENERATIONS && keys.offer.generation[i]; i++) {
		memset(bytes[i], (int)keys.offer.generation[i], sizeof(bytes[i]));
		secret[i].generation = keys.offer.generation[i];
		secret[i].key = (ProtobufCBinaryData){sizeof(bytes[i]), bytes[i]};
		domain.n_keys++;
	}
	credential.node = RIG_SDC;
	credential.generation = keys.offer.credential;
	credential.revoked = keys.revoked;
	push.version = ++rig->version;
	push.node = RIG_SDS;
	push.required = !keys.permissive;
	push.domains = (Pb__DomainKeys *[]){&domain};
	push.n_domains = domain.n_keys > 0;
	push.credentials = (Pb__DataCredential *[]){&credential};
	push.n_credentials = 1;
	push.exempt = &credential.node;
	push.n_exempt = keys.exempt;
	push.encryption = (Pb__EncryptionPolicy)keys.encryption;
	push.trust_rdma = keys.trust_rdma;
	push.plaintext_sdcs = &credential.node;
	push.n_plaintext_sdcs = keys.plaintext_allowed;
	auth_update(rig->s, &push);
}

struct ash_auth_keys rig_keys_of(uint64_t sdc, struct ash_auth_offer offer)
{
	static const uint8_t system[16];
	struct ash_key_owner owner = {system, ASH_SENDER_SDC, sdc, offer.credential};
	struct ash_auth_keys keys = {.offer = offer};

	for (int i = 0; i < ASH_AUTH_GENERATIONS; i++) {
		memset(keys.key[i], (int)offer.generation[i], sizeof(keys.key[i]));
		ash_key_derive(keys.key[i], &owner);
	}
	return keys;
}

void rig_connect(struct auth_rig *rig, struct rig_caller *caller, struct ash_auth_keys keys,
		 uint16_t path)
{
	struct ash_hello self = {.sender_kind = ASH_SENDER_SDC,
				 .sender = RIG_SDC,
				 .queue = rig->queue,
				 .path = path};
	uint8_t nonce[ASH_AUTH_NONCE_BYTES];

	*caller = (struct rig_caller){.conn.net = &rig->net, .handshake.keys = keys};
	caller->handshake.tls = rig->tls;
	caller->handshake.transport = caller->conn.transport = rig->transport;
	random_bytes(&rig->port, nonce, sizeof(nonce));
	ash_handshake_begin(&caller->handshake, self, RIG_SDS, nonce);
	session_accept(&rig->net, &caller->conn);
}

void rig_send(struct rig_caller *caller, struct ash_hdr h, const void *payload)
{
	struct ash_msg msg = {.h = h, .data = (uint8_t *)payload, .data_bytes = h.length};

	caller->reply = (struct ash_hdr){0};
	caller->conn.events->on_msg(&caller->conn, &msg);
}

enum ash_handshake_result rig_step(struct rig_caller *caller)
{
	struct ash_hdr h;
	const void *payload = ash_handshake_request(&caller->handshake, &h);

	rig_send(caller, h, payload);
	return ash_handshake_check(&caller->handshake, &caller->reply, caller->payload,
				   caller->reply.length);
}

enum ash_handshake_result rig_greet(struct auth_rig *rig, struct rig_caller *caller,
				    struct ash_auth_keys keys, uint16_t path)
{
	enum ash_handshake_result result;

	rig_connect(rig, caller, keys, path);
	result = rig_step(caller);
	return result == ASH_HANDSHAKE_CONTINUE ? rig_step(caller) : result;
}
