"""Sets a zone up at moto with AWS's own library, or lists its addresses."""

import sys

import boto3

route53 = boto3.client("route53")

if sys.argv[1] == "create":
    vpc = {"VPCRegion": "us-east-1", "VPCId": boto3.client("ec2").create_vpc(CidrBlock="10.0.0.0/16")["Vpc"]["VpcId"]}
    route53.create_hosted_zone(Name="example.com", CallerReference="private", VPC=vpc, HostedZoneConfig={"PrivateZone": True})
    zone = route53.create_hosted_zone(Name="example.com", CallerReference="public")["HostedZone"]["Id"]
    balancer = {"HostedZoneId": "Z1", "DNSName": "lb.example.net.", "EvaluateTargetHealth": False}
    sets = [
        {"Name": "cdn.example.com", "Type": "A", "AliasTarget": balancer},
        {"Name": "split.example.com", "Type": "A", "SetIdentifier": "a", "Weight": 1, "TTL": 60, "ResourceRecords": [{"Value": "192.0.2.1"}]},
        {"Name": "example.com", "Type": "A", "TTL": 300, "ResourceRecords": [{"Value": "203.0.113.1"}]},
    ]
    changes = [{"Action": "CREATE", "ResourceRecordSet": it} for it in sets]
    route53.change_resource_record_sets(HostedZoneId=zone, ChangeBatch={"Changes": changes})
else:
    [zone] = [it["Id"] for it in route53.list_hosted_zones()["HostedZones"] if not it["Config"]["PrivateZone"]]
    sets = route53.list_resource_record_sets(HostedZoneId=zone)["ResourceRecordSets"]
    addresses = [it for it in sets if it["Type"] in ("A", "AAAA") and "AliasTarget" not in it]
    lines = [f"{it['Name']} {it['TTL']} {record['Value']}" for it in addresses for record in it["ResourceRecords"]]
    print("\n".join(sorted(line.replace("\\052", "*") for line in lines)))
