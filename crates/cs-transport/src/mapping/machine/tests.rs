//! The mapper with simulated gateways: TP-42, TP-43 and TP-46.

use super::*;
use crate::mapping::GATEWAY_PORT;
use proptest::prelude::*;

const GATEWAY: IpAddr = IpAddr::V4(Ipv4Addr::new(192, 168, 1, 1));
const OUTSIDE: IpAddr = IpAddr::V4(Ipv4Addr::new(62, 1, 0, 1));
const PORT: u16 = 4040;
/// An odd time, so that no deadline falls on it by chance.
const START: Duration = Duration::from_nanos(1_000_000_007);

fn config() -> Config {
    let client = Ipv4Addr::new(192, 168, 1, 2).into();
    let first = Method::Pcp;
    Config { internal_port: PORT, client, gateway: GATEWAY, first, upnp: true, lifetime_s: 3600 }
}

fn mapper() -> Mapper {
    let mut mapper = Mapper::new(config(), START, [7; 12]);
    mapper.handle_timeout(START);
    mapper
}

fn drain(mapper: &mut Mapper) -> Vec<Output> {
    core::iter::from_fn(|| mapper.poll_output()).collect()
}

fn events(mapper: &mut Mapper) -> Vec<Event> {
    let event = |output| if let Output::Event(event) = output { Some(event) } else { None };
    drain(mapper).into_iter().filter_map(event).collect()
}

/// Returns the PCP requests among the sent datagrams.
fn pcp_requests(mapper: &mut Mapper) -> Vec<PcpRequest> {
    let request =
        |output| if let Output::Send(bytes) = output { PcpRequest::from_bytes(&bytes).ok() } else { None };
    drain(mapper).into_iter().filter_map(request).collect()
}

fn hear(mapper: &mut Mapper, now: Duration, bytes: &[u8]) {
    let from = SocketAddr::new(GATEWAY, GATEWAY_PORT);
    mapper.handle_input(now, Input::Datagram { from, bytes });
}

fn pcp(result: PcpResult, lifetime_s: u32, epoch_s: u32, external: IpAddr) -> Vec<u8> {
    let map = PcpMap { nonce: [7; 12], internal_port: PORT, external_port: 5050, external };
    let mut bytes = Vec::new();
    PcpResponse::Map { result, lifetime_s, epoch_s, map }.encode(&mut bytes);
    bytes
}

fn pmp(response: PmpResponse) -> Vec<u8> {
    let mut bytes = Vec::new();
    response.encode(&mut bytes);
    bytes
}

fn mapped(method: Method) -> Event {
    Event::Mapped { external: SocketAddr::new(OUTSIDE, 5050), method }
}

/// Returns a mapper with a PCP mapping of an hour.
fn holding() -> Mapper {
    let mut mapper = mapper();
    hear(&mut mapper, START, &pcp(PcpResult::SUCCESS, 3600, 100, OUTSIDE));
    assert_eq!(events(&mut mapper), [mapped(Method::Pcp)]);
    mapper
}

const HALF: Duration = Duration::from_secs(1800);

#[test]
fn tp_42_a_mapping_is_renewed_at_half_its_life_for_the_same_port() {
    let mut mapper = holding();
    assert_eq!(mapper.poll_timeout(), Some(START + HALF));
    mapper.handle_timeout(START + HALF - Duration::from_nanos(1));
    assert_eq!(drain(&mut mapper), []);
    mapper.handle_timeout(START + HALF);
    let [request] = pcp_requests(&mut mapper)[..] else { panic!("one request") };
    assert_eq!((request.lifetime_s, request.map.external_port, request.map.external), (3600, 5050, OUTSIDE));
    hear(&mut mapper, START + HALF, &pcp(PcpResult::SUCCESS, 3600, 1900, OUTSIDE));
    assert_eq!(drain(&mut mapper), [], "nothing is new");
    assert_eq!(mapper.poll_timeout(), Some(START + HALF * 2));
}

#[test]
fn tp_42_a_gateway_that_answers_late_keeps_the_mapping() {
    let IpAddr::V4(address) = OUTSIDE else { unreachable!() };
    let map = PmpResponse::Map { epoch_s: 100, internal_port: PORT, external_port: 5050, lifetime_s: 3600 };
    let by_pmp = vec![pmp(PmpResponse::ExternalAddress { epoch_s: 100, address }), pmp(map)];
    let by_pcp = vec![pcp(PcpResult::SUCCESS, 3600, 100, OUTSIDE)];
    for (method, answers) in [(Method::Pcp, by_pcp), (Method::NatPmp, by_pmp)] {
        let mut mapper = mapper();
        answers.iter().for_each(|answer| hear(&mut mapper, START, answer));
        assert_eq!(events(&mut mapper), [mapped(method)]);
        let mut now = START + HALF;
        mapper.handle_timeout(now);
        while mapper.asks_by(method) {
            now = mapper.poll_timeout().expect("it asks");
            mapper.handle_timeout(now);
        }
        hear(&mut mapper, now, answers.last().expect("the mapping"));
        assert_eq!(mapper.poll_timeout(), Some(now + HALF), "{method:?}");
        assert_eq!(events(&mut mapper), []);
    }
}

#[test]
fn tp_42_the_mapping_is_deleted_at_the_end() {
    let mut mapper = holding();
    mapper.close(START + HALF);
    let [request] = pcp_requests(&mut mapper)[..] else { panic!("one request") };
    assert_eq!((request.lifetime_s, request.map.nonce), (0, [7; 12]));
    assert_eq!(mapper.poll_timeout(), None);
    hear(&mut mapper, START + HALF, &pcp(PcpResult::SUCCESS, 3600, 1900, OUTSIDE));
    assert_eq!(drain(&mut mapper), []);
}

#[test]
fn tp_42_silence_leads_from_pcp_to_upnp_and_then_to_a_refusal() {
    let mut mapper = mapper();
    assert_eq!(pcp_requests(&mut mapper).len(), 1);
    let mut sent = 0;
    while mapper.asks_by(Method::Pcp) {
        let now = mapper.poll_timeout().expect("it asks");
        mapper.handle_timeout(now);
        sent += drain(&mut mapper).iter().filter(|output| matches!(output, Output::Send(_))).count();
    }
    // Each PCP request comes with a NAT-PMP request for the address.
    assert_eq!((sent, mapper.now - START), (4, Duration::from_millis(1750)));
    mapper.handle_input(mapper.now, Input::Upnp(UpnpAnswer::Silent));
    assert_eq!(events(&mut mapper), [Event::Refused(Refusal::Silent)]);
    assert_eq!(mapper.poll_timeout(), Some(mapper.now + RETRY.0));
    let mut rests = Vec::new();
    while rests.len() < 7 {
        let now = mapper.poll_timeout().expect("it goes on");
        if let Stage::Resting { until } = mapper.stage {
            rests.push((until - mapper.now).as_secs());
        }
        mapper.handle_timeout(now);
        if mapper.asks_by(Method::Upnp) {
            mapper.handle_input(now, Input::Upnp(UpnpAnswer::Silent));
        }
    }
    assert_eq!(rests, [30, 120, 480, 1800, 1800, 1800, 1800]);
}

#[test]
fn tp_42_after_a_refusal_the_pause_that_pcp_states_is_kept_within_bounds() {
    for (said_s, rests_s) in [(0, 30), (30, 30), (900, 900), (u32::MAX, 1800)] {
        let mut mapper = mapper();
        hear(&mut mapper, START, &pcp(PcpResult::NOT_AUTHORIZED, said_s, 100, OUTSIDE));
        mapper.handle_input(START, Input::Upnp(UpnpAnswer::Silent));
        assert_eq!(mapper.poll_timeout(), Some(START + Duration::from_secs(rests_s)));
    }
}

#[test]
fn tp_42_a_nat_pmp_gateway_that_ignores_pcp_is_detected() {
    let mut mapper = mapper();
    drain(&mut mapper);
    let IpAddr::V4(address) = OUTSIDE else { unreachable!() };
    // A gateway that supports only PCP refuses the NAT-PMP request. The mapper still waits for PCP.
    let result = PmpResult::UNSUPPORTED_VERSION;
    hear(&mut mapper, START, &pmp(PmpResponse::Refused { opcode: 0, result, epoch_s: 5 }));
    assert!(mapper.asks_by(Method::Pcp));
    hear(&mut mapper, START, &pmp(PmpResponse::ExternalAddress { epoch_s: 6, address }));
    assert!(mapper.asks_by(Method::NatPmp));
    let map = PmpResponse::Map { epoch_s: 6, internal_port: PORT, external_port: 5050, lifetime_s: 3600 };
    hear(&mut mapper, START, &pmp(map));
    assert_eq!(events(&mut mapper), [mapped(Method::NatPmp)]);
}

#[test]
fn tp_42_after_a_sleep_the_gateway_is_asked_at_once_and_silence_ends_the_mapping_soon() {
    let mut mapper = holding();
    mapper.renew(START);
    assert_eq!(pcp_requests(&mut mapper).len(), 1);
    while mapper.mapping.is_some() {
        let now = mapper.poll_timeout().expect("it asks");
        mapper.handle_timeout(now);
    }
    assert!(mapper.now - START <= DOUBTED + Duration::from_secs(5), "{:?}", mapper.now - START);
    let mut refused = self::mapper();
    hear(&mut refused, START, &pcp(PcpResult::NOT_AUTHORIZED, 1800, 100, OUTSIDE));
    refused.handle_input(START, Input::Upnp(UpnpAnswer::Refused(606)));
    drain(&mut refused);
    refused.renew(START);
    assert_eq!(pcp_requests(&mut refused).len(), 1, "it may be another router");
}

#[test]
fn tp_42_a_gateway_without_pcp_is_asked_by_nat_pmp() {
    let mut mapper = mapper();
    drain(&mut mapper);
    let result = PmpResult::UNSUPPORTED_VERSION;
    hear(&mut mapper, START, &pmp(PmpResponse::Refused { opcode: 1, result, epoch_s: 5 }));
    let asked: Vec<Vec<u8>> = (drain(&mut mapper).into_iter())
        .map(|output| if let Output::Send(bytes) = output { bytes } else { panic!("{output:?}") })
        .collect();
    let map = PmpRequest::Map { internal_port: PORT, external_port: PORT, lifetime_s: 3600 };
    let read: Vec<_> = asked.iter().map(|bytes| PmpRequest::from_bytes(bytes)).collect();
    assert_eq!(read, [Ok(PmpRequest::ExternalAddress), Ok(map)]);
    let IpAddr::V4(address) = OUTSIDE else { unreachable!() };
    let map = PmpResponse::Map { epoch_s: 6, internal_port: PORT, external_port: 5050, lifetime_s: 3600 };
    hear(&mut mapper, START, &pmp(map));
    assert_eq!(events(&mut mapper), [], "the outside address is not known yet");
    hear(&mut mapper, START, &pmp(PmpResponse::ExternalAddress { epoch_s: 6, address }));
    assert_eq!(events(&mut mapper), [mapped(Method::NatPmp)]);
}

#[test]
fn tp_42_the_code_of_the_last_refusal_is_reported() {
    let mut mapper = mapper();
    hear(&mut mapper, START, &pcp(PcpResult::NOT_AUTHORIZED, 60, 100, OUTSIDE));
    assert!(mapper.asks_by(Method::Upnp));
    mapper.handle_input(START, Input::Upnp(UpnpAnswer::Refused(606)));
    assert_eq!(events(&mut mapper), [Event::Refused(Refusal::Upnp(606))]);
}

#[test]
fn tp_42_a_gateway_that_restarted_is_asked_again_at_once() {
    let mut mapper = holding();
    let later = START + Duration::from_secs(600);
    let mut announce = Vec::new();
    PcpResponse::Announce { epoch_s: 700 }.encode(&mut announce);
    hear(&mut mapper, later, &announce);
    assert_eq!(drain(&mut mapper), [], "its clock went on");
    announce.clear();
    PcpResponse::Announce { epoch_s: 1 }.encode(&mut announce);
    hear(&mut mapper, later, &announce);
    assert_eq!(pcp_requests(&mut mapper).len(), 1, "its clock started again");
}

#[test]
fn tp_42_unrelated_datagrams_change_nothing() {
    let mut mapper = mapper();
    drain(&mut mapper);
    let bytes = pcp(PcpResult::SUCCESS, 3600, 100, OUTSIDE);
    let from = SocketAddr::from(([192, 168, 1, 66], GATEWAY_PORT));
    mapper.handle_input(START, Input::Datagram { from, bytes: &bytes });
    let mut other_nonce = bytes.clone();
    other_nonce[24] ^= 1;
    hear(&mut mapper, START, &other_nonce);
    assert_eq!(drain(&mut mapper), []);
    hear(&mut mapper, START, &bytes);
    assert_eq!(events(&mut mapper), [mapped(Method::Pcp)]);
}

/// Returns a mapper for a global IPv6 address behind a firewall.
fn mapper_v6() -> (Mapper, IpAddr) {
    let client: IpAddr = "2a0e::2".parse().expect("an address");
    let mut mapper = Mapper::new(Config { client, ..config() }, START, [7; 12]);
    mapper.handle_timeout(START);
    let [request] = pcp_requests(&mut mapper)[..] else { panic!("one request") };
    assert_eq!((request.client, request.map.external), (client, "::".parse().expect("an address")));
    (mapper, client)
}

#[test]
fn tp_46_for_ipv6_only_pcp_is_used() {
    let (mut mapper, client) = mapper_v6();
    let refused = |result| Event::Refused(Refusal::Pcp(result));
    hear(&mut mapper, START, &pcp(PcpResult::UNSUPPORTED_VERSION, 60, 100, client));
    assert_eq!(drain(&mut mapper), [Output::Event(refused(PcpResult::UNSUPPORTED_VERSION))]);
    let (mut mapper, _) = mapper_v6();
    let result = PmpResult::UNSUPPORTED_VERSION;
    hear(&mut mapper, START, &pmp(PmpResponse::Refused { opcode: 1, result, epoch_s: 5 }));
    assert_eq!(drain(&mut mapper), [Output::Event(refused(PcpResult::UNSUPPORTED_VERSION))]);
    let (mut mapper, _) = mapper_v6();
    while mapper.asks_by(Method::Pcp) {
        let now = mapper.poll_timeout().expect("it asks");
        mapper.handle_timeout(now);
    }
    assert_eq!(events(&mut mapper), [Event::Refused(Refusal::Silent)]);
}

#[test]
fn tp_46_another_address_of_the_host_does_not_mean_a_carriers_nat() {
    let (mut mapper, client) = mapper_v6();
    mapper.handle_input(START, Input::Observed("2a0e::abcd".parse().expect("an address")));
    hear(&mut mapper, START, &pcp(PcpResult::SUCCESS, 3600, 100, client));
    let external = SocketAddr::new(client, 5050);
    assert_eq!(events(&mut mapper), [Event::Mapped { external, method: Method::Pcp }]);
}

#[test]
fn tp_43_a_carriers_nat_is_recognised_by_the_gateways_address() {
    for outside in ["100.64.0.2", "10.1.2.3", "192.168.0.9", "172.20.0.1"] {
        let external: IpAddr = outside.parse().expect("an address");
        let mut mapper = mapper();
        hear(&mut mapper, START, &pcp(PcpResult::SUCCESS, 3600, 100, external));
        let external = SocketAddr::new(external, 5050);
        assert_eq!(events(&mut mapper), [Event::Carrier { external, method: Method::Pcp }]);
    }
}

#[test]
fn tp_43_a_carriers_nat_is_recognised_by_the_address_that_others_see() {
    let mut mapper = holding();
    mapper.handle_input(START, Input::Observed(OUTSIDE));
    mapper.handle_input(START, Input::Observed([10, 0, 0, 1].into()));
    assert_eq!(events(&mut mapper), []);
    mapper.handle_input(START, Input::Observed([62, 9, 0, 1].into()));
    assert_eq!(pcp_requests(&mut mapper).len(), 1, "the gateway is asked first");
    hear(&mut mapper, START, &pcp(PcpResult::SUCCESS, 3600, 100, OUTSIDE));
    let external = SocketAddr::new(OUTSIDE, 5050);
    assert_eq!(events(&mut mapper), [Event::Carrier { external, method: Method::Pcp }]);
}

#[test]
fn tp_43_a_new_address_from_the_provider_does_not_mean_a_carriers_nat() {
    let mut mapper = holding();
    let new = IpAddr::from([62, 9, 0, 1]);
    mapper.handle_input(START, Input::Observed(OUTSIDE));
    mapper.handle_input(START, Input::Observed(new));
    assert_eq!(events(&mut mapper), [], "nothing is reported before the gateway was asked");
    hear(&mut mapper, START, &pcp(PcpResult::SUCCESS, 3600, 100, new));
    let external = SocketAddr::new(new, 5050);
    assert_eq!(events(&mut mapper), [Event::Mapped { external, method: Method::Pcp }]);
}

#[test]
fn tp_43_only_addresses_that_the_internet_routes_are_global() {
    let is = |text: &str| is_global(text.parse().expect("an address"));
    assert!(["62.0.0.1", "100.63.255.255", "100.128.0.1", "198.20.0.1", "2a0e::1"].into_iter().all(is));
    let not = ["100.64.0.1", "100.127.255.255", "169.254.1.1", "0.1.2.3", "240.0.0.1", "fe80::1", "fd00::1"];
    assert!(!not.into_iter().any(is));
    assert!(!["::ffff:10.0.0.1", "198.19.0.1", "2001:db8::1", "::1", "224.0.0.1"].into_iter().any(is));
}

proptest! {
    // Laws 2 to 6 of a machine: any bytes, any order, any clock.
    #[test]
    fn tp_42_whatever_arrives_the_next_deadline_is_later_and_the_outbox_ends(
        steps in proptest::collection::vec((0_u64..4_000, 0_u8..6, any::<[u8; 4]>()), 1..60),
    ) {
        let mut mapper = mapper();
        let mut now = START;
        for (wait_s, what, bytes) in steps {
            now += Duration::from_secs(wait_s);
            match what {
                0 => hear(&mut mapper, now, &bytes),
                1 => hear(&mut mapper, now, &pcp(PcpResult(bytes[0] % 3), u32::from(bytes[1]), u32::from(bytes[2]), OUTSIDE)),
                2 => hear(&mut mapper, now, &pmp(PmpResponse::Map {
                    epoch_s: u32::from(bytes[0]), internal_port: PORT, external_port: 9, lifetime_s: u32::from(bytes[1]),
                })),
                3 => mapper.handle_input(now, Input::Upnp(UpnpAnswer::Refused(u16::from(bytes[0])))),
                4 => mapper.handle_input(START, Input::Observed([62, bytes[0], 0, 1].into())),
                _ => hear(&mut mapper, now, &pmp(PmpResponse::Refused {
                    opcode: 1, result: PmpResult(1 + u16::from(bytes[0] % 3)), epoch_s: 1,
                })),
            }
            mapper.handle_timeout(now);
            prop_assert!(mapper.poll_timeout().is_some_and(|at| at > now));
            prop_assert!(drain(&mut mapper).len() <= 8);
            prop_assert_eq!(mapper.poll_output(), None);
        }
    }
}
